package changes

import (
	"cmp"
	"strings"

	"holdfast/internal/render"
	"holdfast/kernel/repair"

	"github.com/aymanbagabas/go-udiff"
)

const (
	// MaxListed is the maximum number of keys that a list names.
	MaxListed = 1000
	// ResponseBytes is the size of the keys and values after which a response gets no more differences or revisions. It
	// also limits the keys of one list.
	ResponseBytes = 1 << 20
	// changeBytes is what each change counts toward ResponseBytes in addition to its key and values.
	changeBytes = 128
	// maxDiffs is how many changes of a list have a difference.
	maxDiffs = 20
)

// List describes the changes of any number of keys.
type List struct {
	// Counts is the number of changes with each action, including those that Changes omits.
	Counts map[repair.Action]int `json:"counts"`
	// Changes lists the first changes: at most MaxListed, and fewer if the keys are very long.
	Changes []Change `json:"changes"`

	keyBytes int
}

// NewList returns an empty list.
func NewList() List { return List{Counts: map[repair.Action]int{}, Changes: []Change{}} }

// Len returns the number of changes, including those that Changes omits.
func (l *List) Len() (total int) {
	for _, count := range l.Counts {
		total += count
	}
	return total
}

// Change is the change of one key.
type Change struct {
	// Key is a v2 path if V2 is set, and otherwise a v3 key.
	Key    []byte        `json:"key"`
	V2     bool          `json:"v2,omitempty"`
	Action repair.Action `json:"action"`
	Reason repair.Reason `json:"reason,omitempty"`
	// Version counts the writes of a v3 key. Only the history sets it.
	Version int64 `json:"version,omitempty"`
	// Lease and Size (of the value, in bytes) describe the version that is written, or else the deleted one.
	Lease int64 `json:"lease,omitempty,string"`
	Size  int   `json:"size"`
	// NewLease is set if a repair replaces Lease, which the cluster does not have.
	NewLease bool `json:"new_lease,omitempty"`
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

// Lister fills the lists of one response, and bounds their total size.
type Lister struct {
	// KeysOnly omits the differences, and Reveal includes those of Kubernetes Secrets.
	KeysOnly, Reveal bool

	bytes int
}

// IsFull reports whether the lists have reached ResponseBytes.
func (l *Lister) IsFull() bool { return l.bytes >= ResponseBytes }

// Add counts a change, and lists it unless a limit is reached. It returns the new entry of list.Changes, or nil.
func (l *Lister) Add(list *List, step repair.Step) *Change {
	list.Counts[step.Action]++
	if len(list.Changes) == MaxListed || list.keyBytes >= ResponseBytes {
		return nil
	}

	version := cmp.Or(step.To, step.From, new(repair.Version))
	change := Change{
		Key:             []byte(step.Key),
		V2:              step.V2,
		Action:          step.Action,
		Reason:          step.Reason,
		Lease:           version.Lease,
		Size:            len(version.Value),
		NewLease:        version.LeaseMissing && step.Action.Writes(),
		OldValueUnknown: step.From == nil && (step.Action == repair.Update || step.Action == repair.Delete),
		SameValue:       step.From != nil && step.To != nil && step.From.Value == step.To.Value,
	}
	l.bytes += changeBytes + len(change.Key)
	list.keyBytes += len(change.Key)
	hasSpace := len(list.Changes) == 0 || (len(list.Changes) < maxDiffs && !l.IsFull())
	if hasSpace && !l.KeysOnly && !change.SameValue && step.Action.Writes() {
		before := l.render(step.Key, step.From)
		after := l.render(step.Key, step.To)
		change.Diff = diff(before.Body, after.Body)
		change.Hidden = before.Hidden || after.Hidden
		change.Truncated = before.Truncated || after.Truncated
	}
	list.Changes = append(list.Changes, change)
	return &list.Changes[len(list.Changes)-1]
}

// render returns the readable form of a version, which is empty for nil.
func (l *Lister) render(key string, version *repair.Version) render.Text {
	if version == nil {
		return render.Text{}
	}
	text := render.Value(key, version.Value, l.Reveal)
	l.bytes += max(len(version.Value), len(text.Body))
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
