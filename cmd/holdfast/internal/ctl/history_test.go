package ctl

import (
	"testing"
	"time"
	_ "time/tzdata" // the machine may have no time zones

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMomentsAreInLocalTime(t *testing.T) {
	now := time.Date(2026, 3, 1, 14, 10, 0, 0, time.FixedZone("", 3600))
	for text, want := range map[string]string{
		"42":                   "42",
		"10m":                  "10m0s",
		"1d":                   "24h0m0s",
		"14:05":                "2026-03-01T14:05:00+01:00",
		"9:05:30.5":            "2026-03-01T09:05:30.5+01:00",
		"23:50":                "2026-02-28T23:50:00+01:00",
		"2026-02-01 08:00":     "2026-02-01T08:00:00+01:00",
		"20260201T080000.120Z": "2026-02-01T08:00:00.12Z",
		"2026-02-01T08:00:00Z": "2026-02-01T08:00:00Z",
	} {
		got, err := parseMoment(text, now)
		assert.NoError(t, err, text)
		assert.Equal(t, want, got)
	}
	_, err := parseMoment("14:15", now)
	assert.ErrorContains(t, err, "is in the future")
	for _, text := range []string{"", "0", "-3", "-10m", "25:00", "noon"} {
		_, err := parseMoment(text, now)
		assert.ErrorIs(t, err, errNotMoment, text)
	}
}

func TestMomentsAroundDaylightSavingTime(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	require.NoError(t, err)
	for _, tt := range []struct{ now, text, want, wantErr string }{
		{now: "2026-10-25T09:00:00Z", text: "02:30", wantErr: "2026-10-25T02:30:00+02:00 or 2026-10-25T02:30:00+01:00"},
		{now: "2026-10-25T01:10:00Z", text: "02:30", want: "2026-10-25T02:30:00+02:00"},
		{now: "2026-10-25T09:00:00Z", text: "03:00", want: "2026-10-25T03:00:00+01:00"},
		{now: "2026-11-01T09:00:00Z", text: "2026-10-25 02:30", wantErr: "occurred twice"},
		{now: "2026-03-29T09:00:00Z", text: "02:30", wantErr: "did not occur"},
		{now: "2026-03-29T00:10:00Z", text: "05:30", want: "2026-03-28T05:30:00+01:00"},
		{now: "2026-03-29T00:10:00Z", text: "02:30", wantErr: "is in the future"},
	} {
		now, err := time.Parse(time.RFC3339, tt.now)
		require.NoError(t, err)
		got, err := parseMoment(tt.text, now.In(berlin))
		assert.Equal(t, tt.want, got, tt)
		if tt.wantErr != "" {
			assert.ErrorContains(t, err, tt.wantErr)
		}
	}
}
