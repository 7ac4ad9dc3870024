//go:build linux

package hostile

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen/bench"
)

// Limits that apply to every case.
const (
	// Maximum growth in the daemon's resource usage after an attack.
	maxExtraGoroutines  = 10
	maxExtraDescriptors = 10
	maxExtraResident    = 32 << 20
	// maxLatency is how long a well-behaved client may wait for a response.
	maxLatency  = 5 * time.Second
	maxLogBytes = 64 << 10
)

// Result holds the outcome and measurements of a case.
type Result struct {
	Case
	// Err is non-nil if the case failed or could not be run.
	Err error

	responses           map[string]int // counts of the responses that the attacker received
	before, peak, after sample
	bystander           bystander
	logBytes            int64 // bytes that the daemon logged during the attack
}

// check returns an error for each limit that the result exceeds and each unexpected response count.
func (r *Result) check() (err error) {
	failIf := func(failed bool, format string, args ...any) {
		if failed {
			err = errors.Join(err, fmt.Errorf(format, args...))
		}
	}
	goroutines := r.after.goroutines - r.before.goroutines
	descriptors := r.after.descriptors - r.before.descriptors
	resident := r.after.resident - r.before.resident
	failIf(goroutines > maxExtraGoroutines, "%d more goroutines than before", goroutines)
	failIf(descriptors > maxExtraDescriptors, "%d more file descriptors than before", descriptors)
	failIf(resident > maxExtraResident && !r.growsStore, "%d MiB more resident memory than before", resident>>20)
	failIf(r.logBytes > maxLogBytes, "the daemon logged %d bytes", r.logBytes)
	failIf(r.bystander.err != nil, "%w", r.bystander.err)
	failIf(r.bystander.requests == 0, "no request of a well-behaved client succeeded")
	failIf(r.bystander.slowest > maxLatency, "a well-behaved client waited for %v",
		r.bystander.slowest.Round(time.Millisecond))
	for _, response := range slices.Sorted(maps.Keys(r.want)) {
		got, want := r.responses[response], r.want[response]
		failIf(want == atLeastOne && got == 0, "never got %q", response)
		failIf(want != atLeastOne && got != want, "got %q %d times, want %d", response, got, want)
	}
	for _, response := range slices.Sorted(maps.Keys(r.responses)) {
		_, wanted := r.want[response]
		failIf(!wanted, "got unexpected %q %d times", response, r.responses[response])
	}
	return err
}

// WriteTable writes the results as a Markdown table.
func WriteTable(w io.Writer, results []Result) error {
	t := bench.Table{Heads: []string{
		"case", "attack", "responses", "goroutines before, peak, after", "file descriptors", "resident MiB",
		"well-behaved requests, slowest",
	}}
	for _, r := range results {
		var responses []string
		for _, response := range slices.Sorted(maps.Keys(r.responses)) {
			responses = append(responses, fmt.Sprintf("%d × %s", r.responses[response], bench.Code(response)))
		}
		t.Add(r.Name, fmt.Sprintf(r.description, r.count), strings.Join(responses, ", "),
			fmt.Sprintf("%d, %d, %d", r.before.goroutines, r.peak.goroutines, r.after.goroutines),
			fmt.Sprintf("%d, %d, %d", r.before.descriptors, r.peak.descriptors, r.after.descriptors),
			fmt.Sprintf("%d, %d, %d", r.before.resident>>20, r.peak.resident>>20, r.after.resident>>20),
			fmt.Sprintf("%d, %v", r.bystander.requests, r.bystander.slowest.Round(time.Millisecond)))
	}
	return t.WriteMarkdown(w)
}
