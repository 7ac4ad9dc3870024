package metrics

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"holdfast/httpd"
	"holdfast/internal/bubble"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "regenerate testdata/metrics.txt")

// Dashboards and alerts depend on the names, types and labels of the metrics, so they must not change by accident.
func TestExportedMetricsMatchList(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		exported := newFixture(t, httpd.Limits{}).withAllMetrics().families()
		var got []string
		for _, name := range slices.Sorted(maps.Keys(exported)) {
			var labels []string
			for _, label := range exported[name].GetMetric()[0].GetLabel() {
				labels = append(labels, label.GetName())
			}
			kind := strings.ToLower(exported[name].GetType().String())
			got = append(got, fmt.Sprintf("%s{%s} %s\n", name, strings.Join(labels, ","), kind))
		}
		const golden = "testdata/metrics.txt"
		if *update {
			require.NoError(t, os.WriteFile(golden, []byte(strings.Join(got, "")), 0o644))
		}
		content, err := os.ReadFile(golden)
		require.NoError(t, err)
		want := slices.Collect(strings.Lines(string(content)))
		if runtime.GOOS != "linux" { // other systems export only some of the process metrics
			want = slices.DeleteFunc(want, func(line string) bool {
				return (strings.HasPrefix(line, "process_") || strings.HasPrefix(line, "os_fd_")) && !slices.Contains(got, line)
			})
		}
		assert.Equal(t, want, got, "check the difference, then run this test with -update")
	})
}

func TestDocsMentionOnlyExportedMetrics(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		page, err := os.ReadFile("../../docs/reference/metrics.md")
		require.NoError(t, err)
		exported := newFixture(t, httpd.Limits{}).withAllMetrics().families()
		names := regexp.MustCompile(`\b(?:holdfast|etcd|grpc_server|process|go)_[a-z0-9_]+`).FindAllString(string(page), -1)
		require.NotEmpty(t, names)
		for _, name := range names {
			assert.NotNil(t, exported[name], "%s is not exported", name)
		}
	})
}
