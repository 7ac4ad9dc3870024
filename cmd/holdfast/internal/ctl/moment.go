package ctl

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/node/backup/replay"

	"github.com/urfave/cli/v3"
)

const momentHelp = "WHEN is a revision, a duration such as 10m or 1d, or a local time such as 14:05, 14:05:30 or\n" +
	"\"2026-03-01 14:05\". Commands print UTC, so copy such a time with its date and its Z."

// maxSlowClock is how far a time of day must be ahead to mean yesterday, rather than a slow clock or a wrong time zone.
const maxSlowClock = 3 * time.Hour

var errNotMoment = errors.New("is not a revision, a duration such as 10m, or a time such as 14:05")

// setMoment copies a WHEN flag to the parameter of the same name, if the flag is set.
func setMoment(cmd *cli.Command, query url.Values, flag string) error {
	if !cmd.IsSet(flag) {
		return nil
	}
	moment, err := readMoment(cmd, flag)
	query.Set(flag, moment)
	return err
}

// targetFlag returns a WHEN flag as a point in a backup, or the zero Target if the flag is not set.
func targetFlag(cmd *cli.Command, flag string) (replay.Target, error) {
	if !cmd.IsSet(flag) {
		return replay.Target{}, nil
	}
	moment, err := readMoment(cmd, flag)
	if err != nil {
		return replay.Target{}, err
	}
	if revision, err := strconv.ParseInt(moment, 10, 64); err == nil {
		return replay.Target{Revision: revision}, nil
	}
	if ago, err := time.ParseDuration(moment); err == nil {
		return replay.Target{Time: time.Now().Add(-ago)}, nil
	}
	at, _ := parseZoned(moment)
	if at.Unix() <= 0 { // the zero time would select the end
		return replay.Target{}, program.Usage(cmd, "--%s %q must be later than the start of 1970", flag, cmd.String(flag))
	}
	return replay.Target{Time: at}, nil
}

// readMoment returns a WHEN flag in the API's format.
func readMoment(cmd *cli.Command, flag string) (string, error) {
	text := cmd.String(flag)
	moment, err := parseMoment(text, time.Now())
	if err != nil {
		return "", program.Usage(cmd, "--%s %q %v", flag, text, err)
	}
	// Go silently uses UTC if it cannot load TZ, as for the POSIX form "JST-9".
	zone := os.Getenv("TZ")
	unknownZone := time.Local.String() == "UTC" && !slices.Contains([]string{"", "UTC", "UTC0", ":UTC", "GMT0"}, zone)
	_, isTime := parseZoned(moment)
	if _, hasZone := parseZoned(text); unknownZone && isTime && !hasZone {
		return "", program.Usage(cmd, "TZ=%s is not a known time zone, such as Asia/Tokyo; unset it, or specify a duration", zone)
	}
	return moment, nil
}

// parseMoment converts the value of a WHEN flag to the API's format. A time of day stands for its last occurrence. The
// error completes a sentence that begins with the value.
func parseMoment(text string, now time.Time) (string, error) {
	if revision, err := strconv.ParseInt(text, 10, 64); err == nil && revision > 0 {
		return text, nil
	}
	if ago, err := cmdline.ParseDuration(text, 0); err == nil && ago > 0 {
		return ago.String(), nil
	}
	if at, ok := parseZoned(text); ok {
		return at.Format(time.RFC3339Nano), nil
	}

	reading, hasDate := parseReading(text)
	if !hasDate {
		var ok bool
		if reading, ok = parseReading(now.Format(time.DateOnly) + " " + text); !ok {
			if err := cmdline.CheckSeparators(text); err != nil {
				return "", fmt.Errorf("is invalid: %w; %s", err, cmdline.AmbiguousAdvice)
			}
			return "", errNotMoment
		}
		_, offset := now.Zone()
		laterToday := reading.Add(-time.Duration(offset) * time.Second).After(now)
		if laterToday && !slices.ContainsFunc(occurrences(reading, now.Location()), now.After) {
			if reading.Add(-time.Duration(offset)*time.Second).Sub(now) < maxSlowClock {
				return "", fmt.Errorf("is in the future, because this machine's clock shows %s; add the date", now.Format("15:04 MST"))
			}
			reading = reading.AddDate(0, 0, -1)
		}
	}
	times := occurrences(reading, now.Location())
	switch {
	case len(times) == 0:
		return "", fmt.Errorf("did not occur on %s, because the clocks were set forward; specify another time", reading.Format(time.DateOnly))
	case len(times) > 1 && !times[1].After(now):
		return "", fmt.Errorf("occurred twice, because the clocks were set back; specify %s or %s",
			times[0].Format(time.RFC3339Nano), times[1].Format(time.RFC3339Nano))
	}
	return times[0].Format(time.RFC3339Nano), nil
}

// parseZoned parses a time with a time zone, as in listings and in the names of a backup's files.
func parseZoned(text string) (time.Time, bool) {
	return parseTime(text, time.RFC3339, replay.TimeLayout)
}

// parseReading parses a date and a time without a time zone, as if they were in UTC.
func parseReading(text string) (time.Time, bool) {
	return parseTime(text, "2006-01-02T15:04:05", "2006-01-02T15:04")
}

// parseTime parses a time with one of the layouts. A space may replace the T.
func parseTime(text string, layouts ...string) (time.Time, bool) {
	for _, layout := range layouts {
		if reading, err := time.Parse(layout, strings.Replace(text, " ", "T", 1)); err == nil {
			return reading, true
		}
	}
	return time.Time{}, false
}

// occurrences returns the times at which a local clock shows a reading, in order. Where daylight saving time begins or
// ends, there are none or two.
func occurrences(reading time.Time, local *time.Location) (times []time.Time) {
	for _, days := range []int{-1, 1} {
		_, offset := reading.AddDate(0, 0, days).In(local).Zone()
		at := reading.Add(-time.Duration(offset) * time.Second).In(local)
		if _, actual := at.Zone(); actual == offset {
			times = append(times, at)
		}
	}
	return slices.CompactFunc(times, time.Time.Equal)
}
