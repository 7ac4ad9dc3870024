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

	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "regenerate the tables in docs/reference/metrics.md")

const (
	docsFile    = "../../docs/reference/metrics.md"
	beginTables = "<!-- begin generated: go test ./httpd/metrics -run TestDocsMatchExportedMetrics -update -->\n"
	endTables   = "<!-- end generated -->\n"
)

var namePattern = regexp.MustCompile(`\b(?:holdfast|etcd|grpc_server|process|go|os_fd|promhttp)_[a-z0-9_]+`)

var absentSection = regexp.MustCompile(`### Absent metrics\n[^#]*`)

// The tables in docs/reference/metrics.md match the metric descriptions, and the page mentions exactly the
// metrics that a member exports.
func TestDocsMatchExportedMetrics(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		content, err := os.ReadFile(docsFile)
		require.NoError(t, err)
		before, rest, ok := strings.Cut(string(content), beginTables)
		require.True(t, ok, "missing %q", beginTables)
		_, after, ok := strings.Cut(rest, endTables)
		require.True(t, ok, "missing %q", endTables)

		exported := newFixture(t, httpd.Limits{}).withAllMetrics().families()
		page := before + beginTables + tables(exported) + endTables + after
		if *update {
			require.NoError(t, os.WriteFile(docsFile, []byte(page), 0o644))
		} else {
			assert.Equal(t, page, string(content), "run this test with -update")
		}

		// A test in jepsen/external/etcd37/compare checks the section about absent metrics.
		mentioned := namePattern.FindAllString(absentSection.ReplaceAllString(page, ""), -1)
		if runtime.GOOS != "linux" { // other systems export only some of the process metrics
			mentioned = slices.DeleteFunc(mentioned, func(name string) bool {
				return (strings.HasPrefix(name, "process_") || strings.HasPrefix(name, "os_fd_")) && exported[name] == nil
			})
		}
		slices.Sort(mentioned)
		assert.Equal(t, slices.Sorted(maps.Keys(exported)), slices.Compact(mentioned))
	})
}

// tables returns one Markdown section per group of metrics. A limit shares the row of the gauge that it limits.
func tables(exported map[string]*dto.MetricFamily) string {
	var out strings.Builder
	for _, section := range []struct {
		title    string
		families []family
	}{
		{"Node", slices.Concat(infoFamilies, memberInfoFamilies)},
		{"HTTP", httpFamilies},
		{"Watches and backups", watchFamilies},
		{"Writes and quorum reads", replicaFamilies},
		{"Raft", raftFamilies},
		{"Storage", storeFamilies},
		{"Peer connections", peerFamilies},
		{"Metrics with etcd's names", slices.Concat(etcdNodeFamilies, etcdServerFamilies, grpcFamilies, etcdStoreFamilies,
			etcdDiskFamilies, etcdPeerFamilies)},
	} {
		fmt.Fprintf(&out, "\n## %s\n\n| Metric | Type | Description |\n| --- | --- | --- |\n", section.title)
		for i := 0; i < len(section.families); i++ {
			f := section.families[i]
			names := "`" + f.name + "`"
			if len(f.labels) > 0 {
				names = "`" + f.name + "{" + strings.Join(f.labels, ",") + "}`"
			}
			if i+1 < len(section.families) && section.families[i+1].help == "Limit for "+f.name+"." {
				i++
				names += ", `" + section.families[i].name + "`"
			}
			fmt.Fprintf(&out, "| %s | %s | %s |\n", names, strings.ToLower(exported[f.name].GetType().String()), f.help)
		}
	}
	return out.String() + "\n"
}
