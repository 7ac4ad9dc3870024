package inspect

import (
	"cmp"
	"strings"

	"holdfast/internal/render"
	"holdfast/kernel/mvcc"

	"github.com/aymanbagabas/go-udiff"
)

const (
	// maxListed is the maximum number of keys that a list names, and maxDiffs how many of them have a difference.
	maxListed = 1000
	maxDiffs  = 20
	// responseBytes is the size of the keys and values after which a response gets no more differences or revisions. Each
	// change counts changeBytes more. It also limits the keys of one list.
	responseBytes = 1 << 20
	changeBytes   = 128
)

// Action is the effect of a change on its key.
type Action string

// Action values. Skip occurs only in a [RevertPreview], for a key whose lease has ended.
const (
	Create Action = "create"
	Update Action = "update"
	Delete Action = "delete"
	Skip   Action = "skip"
)

// ChangeList describes the changes of any number of keys.
type ChangeList struct {
	// Counts is the number of changes with each action, including those that Changes omits.
	Counts map[Action]int `json:"counts"`
	// Changes lists the first changes in key order: at most 1000, and fewer if the keys are very long.
	Changes []Change `json:"changes"`

	keyBytes int
}

// Change is the change of one key.
type Change struct {
	Key    []byte `json:"key"`
	Action Action `json:"action"`
	// Version, Lease and Size (of the value, in bytes) describe the version that was written, or else the deleted one.
	Version int64 `json:"version"`
	Lease   int64 `json:"lease,omitempty,string"`
	Size    int   `json:"size"`
	// SameValue is set for an update that kept the value.
	SameValue bool `json:"same_value,omitempty"`
	// OldValueUnknown is set for an update or a deletion whose previous version is compacted.
	OldValueUnknown bool `json:"old_value_unknown,omitempty"`
	// Diff is a unified diff of the readable forms of the values (see [render.Value]), without a file header. At most the
	// first 20 changes of a list have one. If the old value is compacted, it shows the whole new value as added.
	Diff string `json:"diff,omitempty"`
	// Hidden and Truncated report whether Diff omits a secret, or the end of a long value.
	Hidden    bool `json:"hidden,omitempty"`
	Truncated bool `json:"truncated,omitempty"`
}

// selection specifies the keys whose changes a response lists, and how much it shows of them.
type selection struct {
	span     mvcc.Span
	keysOnly bool
	reveal   bool
}

// changeLister fills the change lists of one response, and bounds their total size.
type changeLister struct {
	selection
	bytes int
}

func (l *changeLister) isFull() bool { return l.bytes >= responseBytes }

// add counts a change, and lists it unless a limit is reached. One of the versions may be nil.
func (l *changeLister) add(list *ChangeList, action Action, from, to *mvcc.KeyValue) {
	if list.Counts == nil {
		list.Counts = map[Action]int{}
	}
	list.Counts[action]++
	if len(list.Changes) == maxListed || list.keyBytes >= responseBytes {
		return
	}

	version := cmp.Or(to, from)
	if action == Delete {
		version = cmp.Or(from, to) // if the deleted version is compacted, only the deletion has the key
		to = nil
	}
	change := Change{
		Key:             []byte(version.Key),
		Action:          action,
		Version:         version.Version,
		Lease:           version.Lease,
		Size:            len(version.Value),
		OldValueUnknown: (action == Update || action == Delete) && from == nil,
		SameValue:       from != nil && to != nil && from.Value == to.Value,
	}
	l.bytes += changeBytes + len(change.Key)
	list.keyBytes += len(change.Key)
	hasSpace := len(list.Changes) == 0 || (len(list.Changes) < maxDiffs && !l.isFull())
	if hasSpace && !l.keysOnly && !change.SameValue && action != Skip {
		before := l.render(from)
		after := l.render(to)
		change.Diff = diff(before.Body, after.Body)
		change.Hidden = before.Hidden || after.Hidden
		change.Truncated = before.Truncated || after.Truncated
	}
	list.Changes = append(list.Changes, change)
}

// render returns the readable form of a version, which is empty for nil.
func (l *changeLister) render(kv *mvcc.KeyValue) render.Text {
	if kv == nil {
		return render.Text{}
	}
	text := render.Value(kv.Key, kv.Value, l.reveal)
	l.bytes += max(len(kv.Value), len(text.Body))
	return text
}

// diff returns the hunks of a unified diff.
func diff(before, after string) string {
	const header = "--- \n+++ \n"
	return strings.TrimPrefix(udiff.Unified("", "", terminated(before), terminated(after)), header)
}

// terminated ends the last line of a text, which avoids a remark about it in most diffs.
func terminated(text string) string {
	if text == "" || strings.HasSuffix(text, "\n") {
		return text
	}
	return text + "\n"
}
