package conform

import (
	"bytes"
	"encoding/json"
	"net/url"
	"path"
	"strings"
)

// Holdfast does not reproduce three quirks of etcd's watches, so the comparison ignores them:
//
//   - A stream that watches a key directly receives the key's delete event twice.
//   - When a directory is removed, a live watch below it receives the event only if the watched key
//     exists, whereas a watch replayed from the history always receives it. Holdfast delivers the
//     event in both cases.
//   - A watch replayed from the history reports hidden keys below its path, but a live watch does
//     not. Holdfast omits them in both cases.

// withoutRepeats removes consecutive duplicates of removal events.
func withoutRepeats(body []byte) []byte {
	var out, last []byte
	for line := range bytes.Lines(body) {
		if e, ok := parseEvent(line); ok && e.removal() && bytes.Equal(line, last) {
			continue
		}
		out = append(out, line...)
		last = line
	}
	return out
}

// removedAboveOnly reports whether body b contains a directory removal that body a lacks. Later events cannot be
// compared, because the watches may have ended at different events.
func removedAboveOnly(a, b []byte) bool {
	reported := map[string]int{}
	for line := range bytes.Lines(a) {
		if e, ok := parseEvent(line); ok && e.removal() && e.Node.Dir {
			reported[e.Node.Key]++
		}
	}
	for line := range bytes.Lines(b) {
		if e, ok := parseEvent(line); ok && e.removal() && e.Node.Dir {
			reported[e.Node.Key]--
			if reported[e.Node.Key] < 0 {
				return true
			}
		}
	}
	return false
}

// hiddenReplay reports whether the reference server's response a replays an event for a key that is hidden from the
// watch. Holdfast skips such events.
func hiddenReplay(c *Call, a []byte) bool {
	e, ok := parseEvent(a)
	watched, err := url.PathUnescape(c.Key)
	if !ok || err != nil {
		return false
	}
	// The first path segment is the script's root directory.
	_, key, _ := strings.Cut(strings.TrimPrefix(e.Node.Key, "/"), "/")
	below, ok := strings.CutPrefix("/"+key, strings.TrimSuffix(path.Clean("/"+watched), "/"))
	return ok && strings.Contains(below, "/_")
}

type event struct {
	Action string
	Node   struct {
		Key           string
		Dir           bool
		ModifiedIndex uint64
	}
}

func (e *event) removal() bool {
	return e.Action == "delete" || e.Action == "compareAndDelete" || e.Action == "expire"
}

func parseEvent(line []byte) (*event, bool) {
	var e event
	return &e, json.Unmarshal(line, &e) == nil
}
