package process

import (
	"bufio"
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

// ErrNoMetric is wrapped by the error about a metric that a page does not have.
var ErrNoMetric = errors.New("no such metric")

// Metrics has the values of a page of metrics, by name with labels.
type Metrics map[string]float64

// ReadMetrics reads a page in the text format of Prometheus, without time stamps.
func ReadMetrics(page io.Reader) (Metrics, error) {
	metrics := Metrics{}
	lines := bufio.NewScanner(page)
	for lines.Scan() {
		line := lines.Text()
		at := strings.LastIndexByte(line, ' ') // labels may have spaces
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

// Metrics reads /metrics of the member: at the port for operators if there is one, as Holdfast has, and otherwise at
// that for clients, as etcd does.
func (m *Member) Metrics(ctx context.Context) (Metrics, error) {
	url := m.OpsURL
	if url == "" {
		url = m.ClientURL
	}
	body, status, err := Fetch(ctx, url+MetricsPath)
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("status %d", status)
	}
	if err != nil {
		return nil, fmt.Errorf("metrics of %s: %w", m.Name, err)
	}
	return ReadMetrics(strings.NewReader(string(body)))
}

// Sum adds up the values whose names, with labels, begin with one of the given ones. The error is [ErrNoMetric] if
// there is none.
func (m Metrics) Sum(names ...string) (sum float64, err error) {
	found := false
	for series, value := range m {
		if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(series, name) }) {
			sum, found = sum+value, true
		}
	}
	if !found {
		return 0, fmt.Errorf("%v: %w", names, ErrNoMetric)
	}
	return sum, nil
}
