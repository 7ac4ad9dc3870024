package cmdline

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0":          0,
		"10":         10 * time.Second,
		" 010\n":     10 * time.Second,
		"1.5":        1500 * time.Millisecond,
		"1e3":        1000 * time.Second,
		"250ms":      250 * time.Millisecond,
		"1.234s":     1234 * time.Millisecond,
		"7d":         7 * 24 * time.Hour,
		"1d12h":      36 * time.Hour,
		"3153600000": 3153600000 * time.Second,
	} {
		got, err := ParseDuration(text, time.Second)
		require.NoError(t, err, text)
		assert.Equal(t, want, got, text)
	}
	for _, text := range []string{
		"", "-1", "-1s", "soon", "NaN", "Inf", "1e30", "d", "1d2", "1.2.3d4h", "1d-1h", "999999d",
	} {
		_, err := ParseDuration(text, time.Second)
		assert.Error(t, err, text)
	}
	_, err := ParseDuration("3", 0)
	assert.Error(t, err)
}

func TestParseSize(t *testing.T) {
	for text, want := range map[string]uint64{
		"1048576": 1 << 20, "1.048576e+06": 1 << 20, "1.048e+06": 1048000, " 512 MiB ": 512 << 20, "1.5MiB": 3 << 19,
		"1.25GB": 1250000000, "0.125GiB": 128 << 20, "1024.000": 1024,
	} {
		got, err := ParseSize(text)
		require.NoError(t, err, text)
		assert.Equal(t, want, got, text)
	}
	for _, text := range []string{"", "1.5", "-1", "1 000", "1'000", "1_000MB", "NaN", "large"} {
		_, err := ParseSize(text)
		assert.Error(t, err, text)
	}
}

func TestAmbiguousNumbersAreRejected(t *testing.T) {
	parsers := map[string]func(string) error{
		"number":   func(text string) error { _, err := ParseNumber(text, 0); return err },
		"size":     func(text string) error { _, err := ParseSize(text); return err },
		"duration": func(text string) error { _, err := ParseDuration(text, time.Second); return err },
	}
	for cause, texts := range map[string][]string{
		"a comma":  {"1,5", "1,5MiB", "1,5 GB", ",5GB", "1,024MiB", "1,048,576", "1.024,5", "1,5h", "1h2,5m", "1,5d"},
		"a period": {"10.000", "1.000.000", "2.048MiB", "1.500 GB", "1.000d"},
	} {
		for _, text := range texts {
			for kind, parse := range parsers {
				err := parse(text)
				assert.ErrorIs(t, err, ErrAmbiguous, "%s %s", kind, text)
				assert.ErrorContains(t, err, cause, "%s %s", kind, text)
			}
		}
	}
}
