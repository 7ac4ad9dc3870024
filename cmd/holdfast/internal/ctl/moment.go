package ctl

import (
	"strconv"
	"strings"
	"time"
)

const momentHelp = "WHEN is a revision, a duration such as 10m, or a local time such as 14:05, 14:05:30 or\n" +
	"\"2026-03-01 14:05\"."

// parseMoment converts the value of a WHEN flag to the API's format. A time of day stands for its last occurrence.
func parseMoment(text string, now time.Time) (string, bool) {
	if revision, err := strconv.ParseInt(text, 10, 64); err == nil {
		return text, revision > 0
	}
	if ago, err := time.ParseDuration(text); err == nil {
		return text, ago > 0
	}
	if at, ok := parseDateTime(text, now.Location()); ok {
		return at.Format(time.RFC3339Nano), true
	}
	at, ok := parseDateTime(now.Format(time.DateOnly)+" "+text, now.Location())
	if at.After(now) {
		at = at.AddDate(0, 0, -1)
	}
	return at.Format(time.RFC3339Nano), ok
}

func parseDateTime(text string, local *time.Location) (time.Time, bool) {
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04"} {
		if at, err := time.ParseInLocation(layout, strings.Replace(text, " ", "T", 1), local); err == nil {
			return at, true
		}
	}
	return time.Time{}, false
}
