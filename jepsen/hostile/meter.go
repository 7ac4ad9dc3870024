//go:build linux

package hostile

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast/jepsen/process"
)

const sampleInterval = 200 * time.Millisecond

// A sample is the resource usage of a daemon at one moment.
type sample struct {
	goroutines, descriptors int
	resident                int64 // bytes
}

// A meter samples a daemon. It keeps its connection to the ops port, so that it also works during
// an attack on that port.
type meter struct {
	*conn
	pid int
}

func (m meter) sample() (sample, error) {
	response, err := m.send(get("/metrics"))
	if err != nil {
		return sample{}, fmt.Errorf("read metrics: %w", err)
	}
	defer response.Body.Close()
	metrics, metricsErr := process.ReadMetrics(response.Body)
	goroutines, missingErr := metrics.Sum("go_goroutines")
	descriptors, descriptorsErr := process.Descriptors(m.pid)
	usage, usageErr := process.UsageOf(m.pid)
	return sample{goroutines: int(goroutines), descriptors: descriptors, resident: usage.Resident}, errors.Join(metricsErr, missingErr, descriptorsErr, usageErr)
}

// peak samples at least once and until ctx is done, and returns the maximum of each value.
func (m meter) peak(ctx context.Context) (peak sample, err error) {
	for more := true; more && err == nil; more = ctx.Err() == nil {
		var s sample
		s, err = m.sample()
		peak = sample{
			goroutines:  max(peak.goroutines, s.goroutines),
			descriptors: max(peak.descriptors, s.descriptors),
			resident:    max(peak.resident, s.resident),
		}
		process.Sleep(ctx, sampleInterval)
	}
	return peak, err
}
