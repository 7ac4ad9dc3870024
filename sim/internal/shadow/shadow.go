package shadow

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"holdfast/kernel"
)

// State is a copy of a member's state that was loaded from a snapshot.
type State struct {
	original *kernel.State
	loaded   *kernel.State
	snapshot *kernel.Snapshot
	encoded  []byte // the encoding of snapshot when it was taken
}

// Load writes a snapshot of a state and loads it. It fails if the result differs from the original.
func Load(original *kernel.State) (*State, error) {
	snapshot := original.Snapshot()
	encoded := encode(snapshot)
	if size := snapshot.EncodedSize(func([]byte) {}); size != int64(len(encoded)) {
		return nil, fmt.Errorf("a snapshot has %d bytes, but its computed size is %d", len(encoded), size)
	}
	loaded, err := kernel.LoadSnapshot(bytes.NewReader(encoded))
	if err != nil {
		return nil, err
	}
	s := &State{original: original, loaded: loaded, snapshot: snapshot, encoded: encoded}
	return s, s.compare()
}

// Apply applies the entry that the original has just applied. It fails if the results differ.
func (s *State) Apply(entry []byte) error {
	if _, err := s.loaded.Apply(s.original.AppliedIndex(), entry); err != nil {
		return err
	}
	if s.loaded.HistoryHash() != s.original.HistoryHash() {
		return errors.New("an entry has different results after loading a snapshot")
	}
	return nil
}

// Verify checks that the states are still equal, and that the entries since Load have not modified the snapshot, which
// shares memory with the original.
func (s *State) Verify() error {
	if !bytes.Equal(encode(s.snapshot), s.encoded) {
		return errors.New("later entries have modified a snapshot")
	}
	if !bytes.Equal(encode(s.loaded.Snapshot()), encode(s.original.Snapshot())) {
		return errors.New("the contents of the store differ after loading a snapshot")
	}
	return s.compare()
}

// compare compares the values that a snapshot could omit, or that the original maintains incrementally.
func (s *State) compare() error {
	want := summarize(s.original)
	if got := summarize(s.loaded); got != want {
		return fmt.Errorf("the state differs after loading a snapshot:\noriginal: %s\nloaded:   %s", want, got)
	}
	return nil
}

func summarize(s *kernel.State) string {
	deadline, _ := s.NextDeadline()
	text, err := json.Marshal([]any{s.View(), s.ClockSession(), s.Settings(), s.Sizes(), deadline, s.StagingIdle()})
	if err != nil {
		panic(err) // cannot fail: strings and numbers only
	}
	return strings.ReplaceAll(string(text), "[]", "null") // snapshots do not distinguish empty and nil slices
}

func encode(snapshot *kernel.Snapshot) []byte {
	var b bytes.Buffer
	if _, err := snapshot.WriteTo(&b); err != nil {
		panic(err) // writing to memory cannot fail
	}
	return b.Bytes()
}
