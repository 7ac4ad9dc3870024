package process

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// MetricsPath is the path at which Holdfast and etcd serve metrics.
const MetricsPath = "/metrics"

// ErrNoMetric indicates that a requested metric does not exist.
var ErrNoMetric = errors.New("no such metric")

// Metrics maps series names, including labels, to their values.
type Metrics map[string]float64

// ReadMetrics parses the Prometheus text format. Timestamps are not supported.
func ReadMetrics(page io.Reader) (Metrics, error) {
	metrics := Metrics{}
	lines := bufio.NewScanner(page)
	for lines.Scan() {
		line := lines.Text()
		at := strings.LastIndexByte(line, ' ') // labels may contain spaces
		if at < 0 || line[0] == '#' {
			continue
		}
		value, err := strconv.ParseFloat(line[at+1:], 64)
		if err != nil {
			return nil, fmt.Errorf("read metrics: %.100q: %w", line, err)
		}
		metrics[line[:at]] = value
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("read metrics: %w", err)
	}
	return metrics, nil
}

// Metrics fetches the member's /metrics from the ops port (Holdfast) or, if there is none, from the client port (etcd).
func (m *Node) Metrics(ctx context.Context) (Metrics, error) {
	body, err := m.Client.Request(ctx, fetchTimeout, http.MethodGet, cmp.Or(m.OpsURL, m.ClientURL)+MetricsPath, nil, nil)
	if err != nil {
		return nil, fmt.Errorf("metrics of %s: %w", m.Name, err)
	}
	return ReadMetrics(strings.NewReader(string(body)))
}

// Sum returns the sum of all series whose names, including labels, start with one of names. It returns [ErrNoMetric] if
// none match.
func (m Metrics) Sum(names ...string) (sum float64, err error) {
	found := false
	for series, value := range m {
		if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(series, name) }) {
			sum += value
			found = true
		}
	}
	if !found {
		return 0, fmt.Errorf("%v: %w", names, ErrNoMetric)
	}
	return sum, nil
}
