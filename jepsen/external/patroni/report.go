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

// ErrLost is wrapped by the error about a primary that has changed.
var ErrLost = errors.New("the primary was lost")

// round is the interval at which Patroni renews the lock of its primary: loop_wait.
const round = 10 * time.Second

// shownBytes is how much of a message is compared. The details of a failed request come after that.
const shownBytes = 72

// office is the state of a node that changes when it is no longer the primary, even for a moment.
type office struct {
	State    string `json:"state"`
	Role     string `json:"role"`
	Timeline int    `json:"timeline"`
	Started  string `json:"postmaster_start_time"`
}

// primary reports whether the node is the primary. Newer versions use another word for it.
func (o office) primary() bool {
	return o.State == "running" && (o.Role == "master" || o.Role == "primary")
}

// String returns the state, the role and the timeline, which a promotion increases.
func (o office) String() string {
	return fmt.Sprintf("%s as %s on timeline %d since %.19s", o.State, o.Role, o.Timeline, o.Started)
}

// Said is the output of a Patroni while members were killed.
type Said struct {
	Name string
	// Lines counts its messages, without their times and ends.
	Lines map[string]int
	// Renewed is how often it renewed the leader's lock, Missed how often it was late by half a
	// round or more, and Longest the longest time between two renewals.
	Renewed, Missed int
	Longest         time.Duration
}

// Report says what happened to the primary.
type Report struct {
	// Primary is the first primary.
	Primary string
	Nodes   []Said
	// Wrong has each change of the primary, and each message about one.
	Wrong []string

	now office
}

// look compares the state of the primary with the one before.
func (r *Report) look(now office) (wrong string) {
	if now == r.now {
		return ""
	}
	wrong = fmt.Sprintf("%s was %v, and is %v", r.Primary, r.now, now)
	r.now, r.Wrong = now, append(r.Wrong, wrong)
	return wrong
}

var (
	// message matches a line of Patroni: time, level and text.
	message = regexp.MustCompile(`^(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3}) [A-Z]+: (.+)`)
	// changed matches Patroni's messages about a change of the primary.
	changed = regexp.MustCompile(`(?i)\bdemot(ed|ing)\b|\bpromoted self\b`)
)

// read adds the lines of a node's log after its first from bytes.
func (r *Report) read(name, log string, from int64) error {
	text, err := os.ReadFile(log)
	if err != nil {
		return err
	}
	s := Said{Name: name, Lines: map[string]int{}}
	var before time.Time
	for line := range bytes.Lines(text[min(from, int64(len(text))):]) {
		m := message.FindSubmatch(line)
		if m == nil {
			continue // PostgreSQL's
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
			if apart >= round*3/2 {
				s.Missed++
			}
		}
		s.Renewed, before = s.Renewed+1, at
	}
	r.Nodes = append(r.Nodes, s)
	return nil
}

// Write prints the messages of each Patroni with their numbers, and the changes of the primary.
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
			fmt.Fprintf(&b, "%s renewed the leader's lock %d times, missed it %d times; longest pause %.1f s\n", n.Name, n.Renewed, n.Missed, n.Longest.Seconds())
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
