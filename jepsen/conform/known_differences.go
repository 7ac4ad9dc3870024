package conform

import (
	"bytes"
	"encoding/json"
	"net/url"
	"path"
	"strings"
)

// Holdfast does not copy three properties of etcd's watches. They are ignored here:
//
//   - If a stream watches a key itself it gets the event of its delete twice.
//   - A watch below a directory that is removed gets the event only if its key exists at that
//     moment. The same watch replayed from the event ring always gets it. With Holdfast both always
//     get it.
//   - A watch replayed from the event ring shows hidden keys below its path. A live one does not.
//     With Holdfast neither does.

// withoutRepeats removes each line that repeats the one before it if it is the event of a removal.
func withoutRepeats(body []byte) []byte {
	var out, last []byte
	for line := range bytes.Lines(body) {
		if e, ok := parseEvent(line); ok && e.removal() && bytes.Equal(line, last) {
			continue
		}
		out, last = append(out, line...), line
	}
	return out
}

// removedAboveOnly reports whether the second server reported the removal of a directory where the
// first did not. The events after that cannot be compared, because the watches may have ended at
// different events.
func removedAboveOnly(a, b []byte) bool {
	reported := map[string]int{}
	for line := range bytes.Lines(a) {
		if e, ok := parseEvent(line); ok && e.removal() && e.Node.Dir {
			reported[e.Node.Key]++
		}
	}
	for line := range bytes.Lines(b) {
		if e, ok := parseEvent(line); ok && e.removal() && e.Node.Dir {
			if reported[e.Node.Key]--; reported[e.Node.Key] < 0 {
				return true
			}
		}
	}
	return false
}

// hiddenReplay reports whether the first server replayed the event of a key that is hidden from the
// watch, while the second one continued with a later event, or is waiting.
func hiddenReplay(c *Call, a []byte) bool {
	e, ok := parseEvent(a)
	watched, err := url.PathUnescape(c.Key)
	if !ok || err != nil {
		return false
	}
	// The first part of a key is the script's root.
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
