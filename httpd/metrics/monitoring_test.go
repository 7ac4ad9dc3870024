package metrics

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"holdfast/httpd"
	"holdfast/internal/bubble"

	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
)

func readMonitoringFile(t *testing.T, name string) string {
	content, err := os.ReadFile("../../deploy/monitoring/" + name)
	require.NoError(t, err)
	return string(content)
}

// A query for a metric or a label that does not exist returns nothing, so its alert would never fire.
func TestAlertsAndDashboardUseExportedMetrics(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		exported := newFixture(t, httpd.Limits{}).withAllMetrics().families()
		selector := regexp.MustCompile(`\b((?:holdfast|etcd|grpc_server|process|go)_[a-z0-9_]+)(\{[^}]*\})?`)
		matcher := regexp.MustCompile(`(\w+)(?:=~|!=|=)\\?"([^"\\]*)`)
		for _, file := range []string{"alerts.yaml", "dashboard.json"} {
			selectors := selector.FindAllStringSubmatch(readMonitoringFile(t, file), -1)
			require.NotEmpty(t, selectors, file)
			for _, s := range selectors {
				family := exported[strings.TrimSuffix(s[1], "_bucket")]
				if !assert.NotNil(t, family, "%s: %s is not exported", file, s[1]) {
					continue
				}
				for _, m := range matcher.FindAllStringSubmatch(s[2], -1) {
					if m[1] == "job" || m[1] == "namespace" { // added by Prometheus
						continue
					}
					for value := range strings.SplitSeq(m[2], "|") {
						assert.True(t, hasLabel(family, m[1], value), "%s: %s has no label %s=%q", file, s[1], m[1], value)
					}
				}
			}
		}
	})
}

func hasLabel(family *dto.MetricFamily, name, value string) bool {
	for _, m := range family.GetMetric() {
		for _, l := range m.GetLabel() {
			if l.GetName() == name && l.GetValue() == value {
				return true
			}
		}
	}
	return false
}

func TestAlertsHaveRunbooksAndTests(t *testing.T) {
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert       string
				Annotations struct{ Runbook string }
			}
		}
	}
	require.NoError(t, yaml.Unmarshal([]byte(readMonitoringFile(t, "alerts.yaml")), &file))
	require.NotEmpty(t, file.Groups)
	guide, err := os.ReadFile("../../docs/guides/troubleshooting.md")
	require.NoError(t, err)
	tests := readMonitoringFile(t, "alerts_test.yaml")
	for _, group := range file.Groups {
		for _, rule := range group.Rules {
			assert.Equal(t, "docs/guides/troubleshooting.md#"+strings.ToLower(rule.Alert), rule.Annotations.Runbook)
			assert.True(t, strings.Contains(string(guide), "\n### "+rule.Alert+"\n"),
				"docs/guides/troubleshooting.md has no section for %s", rule.Alert)
			assert.True(t, strings.Contains(tests, "runbook: "+rule.Annotations.Runbook+"\n"),
				"%s never fires in alerts_test.yaml", rule.Alert)
		}
	}
}
