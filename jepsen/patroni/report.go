package patroni

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
)

// ErrLost is wrapped by [Report.Err] if the primary changed during the run.
var ErrLost = errors.New("the primary was lost")

// loopWait is the interval at which Patroni renews the leader lock.
const loopWait = 10 * time.Second

// shownBytes is the length of the prefix by which log messages are grouped. It excludes the details of failed requests.
const shownBytes = 72

// nodeStatus holds the status fields that change if a node is demoted, even briefly.
type nodeStatus struct {
	State    string `json:"state"`
	Role     string `json:"role"`
	Timeline int    `json:"timeline"`
	Started  string `json:"postmaster_start_time"`
}

// primary reports whether the node is the primary. Older versions of Patroni call this role "master".
func (o nodeStatus) primary() bool {
	return o.State == "running" && (o.Role == "master" || o.Role == "primary")
}

// String formats the state, role, timeline and start time. Each promotion increments the timeline.
func (o nodeStatus) String() string {
	return fmt.Sprintf("%s as %s on timeline %d since %.19s", o.State, o.Role, o.Timeline, o.Started)
}

// LogSummary summarizes what one Patroni instance logged while members were being killed.
type LogSummary struct {
	Name string
	// Lines counts the log messages, truncated and without timestamps.
	Lines map[string]int
	// Renewed counts renewals of the leader lock, and Missed counts those that were late by at least half of loop_wait.
	// Longest is the longest interval between renewals.
	Renewed, Missed int
	Longest         time.Duration
}

// Report describes what happened to the primary during a run.
type Report struct {
	// Primary is the name of the initial primary.
	Primary string
	Nodes   []LogSummary
	// Wrong lists the observed changes of the primary and the log messages that report them.
	Wrong []string

	now nodeStatus
}

// look records the primary's status. It returns a description of the change, or "" if there is none.
func (r *Report) look(now nodeStatus) (wrong string) {
	if now == r.now {
		return ""
	}
	wrong = fmt.Sprintf("%s was %v, and is %v", r.Primary, r.now, now)
	r.now = now
	r.Wrong = append(r.Wrong, wrong)
	return wrong
}

var (
	// message matches a Patroni log line: time, level and text.
	message = regexp.MustCompile(`^(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3}) [A-Z]+: (.+)`)
	// changed matches Patroni's messages about a change of the primary.
	changed = regexp.MustCompile(`(?i)\bdemot(ed|ing)\b|\bpromoted self\b`)
)

// read adds a summary of a node's log, starting at byte offset from.
func (r *Report) read(name, log string, from int64) error {
	text, err := os.ReadFile(log)
	if err != nil {
		return err
	}
	s := LogSummary{Name: name, Lines: map[string]int{}}
	var before time.Time
	for line := range bytes.Lines(text[min(from, int64(len(text))):]) {
		m := message.FindSubmatch(line)
		if m == nil {
			continue // a PostgreSQL log line
		}
		said := string(m[2])
		s.Lines[said[:min(len(said), shownBytes)]]++
		if changed.MatchString(said) {
			r.Wrong = append(r.Wrong, fmt.Sprintf("%s logged at %s: %s", name, m[1], said))
		}
		if !strings.HasSuffix(said, "the leader with the lock") {
			continue
		}
		at, err := time.Parse("2006-01-02 15:04:05,000", string(m[1]))
		if err != nil {
			return fmt.Errorf("%s: %w", log, err)
		}
		if apart := at.Sub(before); s.Renewed > 0 {
			s.Longest = max(s.Longest, apart)
			if apart >= loopWait*3/2 {
				s.Missed++
			}
		}
		s.Renewed++
		before = at
	}
	r.Nodes = append(r.Nodes, s)
	return nil
}

// Write prints each node's log messages with their counts, followed by any changes of the primary.
func (r *Report) Write(w io.Writer) error {
	var b bytes.Buffer
	for _, n := range r.Nodes {
		fmt.Fprintf(&b, "log of %s:\n", n.Name)
		often := func(x, y string) int { return cmp.Or(n.Lines[y]-n.Lines[x], strings.Compare(x, y)) }
		for _, text := range slices.SortedFunc(maps.Keys(n.Lines), often) {
			fmt.Fprintf(&b, "%5d  %s\n", n.Lines[text], text)
		}
	}
	for _, n := range r.Nodes {
		if n.Renewed > 0 {
			fmt.Fprintf(&b, "%s renewed the leader's lock %d times, missed it %d times; longest pause %.1f s\n",
				n.Name, n.Renewed, n.Missed, n.Longest.Seconds())
		}
	}
	for _, wrong := range r.Wrong {
		fmt.Fprintf(&b, "LOST  %s\n", wrong)
	}
	if len(r.Wrong) == 0 {
		fmt.Fprintf(&b, "%s was the primary all along\n", r.Primary)
	}
	if _, err := w.Write(b.Bytes()); err != nil {
		return fmt.Errorf("write report: %w", err)
	}
	return nil
}

// Err returns an error that wraps [ErrLost] if the primary changed.
func (r *Report) Err() error {
	if len(r.Wrong) == 0 {
		return nil
	}
	return fmt.Errorf("patroni: %w: %s", ErrLost, r.Wrong[0])
}
