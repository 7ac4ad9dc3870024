package ctl

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestMomentsAreInLocalTime(t *testing.T) {
	now := time.Date(2026, 3, 1, 14, 10, 0, 0, time.FixedZone("", 3600))
	for text, want := range map[string]string{
		"42":                   "42",
		"10m":                  "10m",
		"14:05":                "2026-03-01T14:05:00+01:00",
		"9:05:30.5":            "2026-03-01T09:05:30.5+01:00",
		"23:50":                "2026-02-28T23:50:00+01:00",
		"2026-02-01 08:00":     "2026-02-01T08:00:00+01:00",
		"2026-02-01T08:00:00Z": "2026-02-01T08:00:00Z",
	} {
		got, ok := parseMoment(text, now)
		assert.True(t, ok, text)
		assert.Equal(t, want, got)
	}
	for _, text := range []string{"", "0", "-3", "-10m", "25:00", "noon"} {
		_, ok := parseMoment(text, now)
		assert.False(t, ok, text)
	}
}
