package process

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The kernel reports memory in units of 1,024 bytes. A program name may resemble other fields.
func TestParseProcessMemoryUsage(t *testing.T) {
	const status = "Name:\tVmRSS: 1 kB\nVmHWM:\t   30000 kB\nVmRSS:\t   20000 kB\nRssAnon:\t   10000 kB\nRssFile:\t 1 kB\n"
	u, err := parseMemory(status)
	require.NoError(t, err)
	assert.Equal(t, Usage{Resident: 20000 << 10, Anonymous: 10000 << 10, Peak: 30000 << 10}, u)
	for name, bad := range map[string]string{
		"empty":      "",
		"a zombie":   "Name:\tx\nState:\tZ (zombie)\n",
		"unit":       strings.Replace(status, "20000 kB", "20000 MB", 1),
		"number":     strings.Replace(status, "20000 kB", "-1 kB", 1),
		"no RssAnon": strings.Replace(status, "RssAnon", "RssShmem", 1),
	} {
		_, err := parseMemory(bad)
		assert.Error(t, err, name)
	}
}

// CPU time is not rounded to the 10 ms resolution of /proc.
func TestCPUTimeIsNotRoundedToTicks(t *testing.T) {
	var rest time.Duration
	for range 10 {
		u, err := UsageOf(os.Getpid())
		require.NoError(t, err)
		rest += u.CPU % (10 * time.Millisecond)
	}
	assert.Positive(t, rest)
}

// The usage of this process is plausible, and a nonexistent process produces an error.
func TestProcessResourceUsageIsMeasured(t *testing.T) {
	u, err := UsageOf(os.Getpid())
	require.NoError(t, err)
	assert.Positive(t, u.Anonymous)
	assert.GreaterOrEqual(t, u.Peak, u.Anonymous)
	open, err := Descriptors(os.Getpid())
	require.NoError(t, err)
	assert.Positive(t, open)
	_, err = UsageOf(-1)
	assert.ErrorIs(t, err, os.ErrNotExist)
	_, err = Descriptors(-1)
	assert.ErrorIs(t, err, os.ErrNotExist)
}

// Metrics are matched by a prefix of their name and labels. A missing metric is an error.
func TestMetricsAreMatchedByPrefix(t *testing.T) {
	m, err := ReadMetrics(strings.NewReader("# HELP a b 1\na 4.5e+06\nb{x=\"1 2\",y=\"3\"} 2\nb{x=\"4\"} 3\n\n"))
	require.NoError(t, err)
	assert.Equal(t, Metrics{"a": 4.5e6, `b{x="1 2",y="3"}`: 2, `b{x="4"}`: 3}, m)
	for _, c := range []struct {
		names []string
		want  float64
	}{{[]string{"a"}, 4.5e6}, {[]string{"b{"}, 5}, {[]string{`b{x="4"`, "a"}, 4.5e6 + 3}} {
		sum, err := m.Sum(c.names...)
		require.NoError(t, err)
		assert.InDelta(t, c.want, sum, 0)
	}
	_, err = m.Sum("c")
	assert.ErrorIs(t, err, ErrNoMetric)
	_, err = ReadMetrics(strings.NewReader("a b\n"))
	assert.ErrorContains(t, err, `"a b"`)
}
