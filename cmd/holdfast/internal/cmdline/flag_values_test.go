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
