package kernel

import (
	"fmt"
	"strings"

	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"
)

// EntryResult is the result of applying one entry.
type EntryResult struct {
	// Results holds one result per command, in command order.
	Results []Result
	// Events are in store index order. They include internal events and refreshes.
	Events []*tree.Event
	// Changes are the events of the v3 key space, in revision order.
	Changes []mvcc.Event
	// Trimmed is the compacted part of the v3 history that the state no longer holds, or nil. CompactedEarly reports
	// whether the entry compacted revisions that the retention covers.
	Trimmed        *mvcc.History
	CompactedEarly bool
	// Swapped is non-nil if the entry committed a restore, which replaces nodes without emitting an event for each.
	Swapped *Swapped
	// Cost estimates the work of applying the entry again, in the unit of [Cost].
	Cost int
	// V3 counts the entry's v3 operations.
	V3 V3Activity
}

// Apply applies the entry at a log index. Indices must increase, but may have gaps: Raft writes
// entries of its own, such as no-ops and configuration changes.
//
// On an error the state is unchanged, and the member must stop: it cannot continue without this
// entry. ErrNewerVersion, or ErrLimit if a limit was raised since, means that a newer build
// wrote the entry. ErrMalformed means that the bytes are not an entry.
//
// Neither the state nor the result shares memory with entry.
func (s *State) Apply(index LogIndex, entry []byte) (EntryResult, error) {
	if index <= s.appliedIndex {
		return EntryResult{}, fmt.Errorf("apply: log index %d after %d: %w", index, s.appliedIndex, ErrMalformed)
	}
	if s.dropped {
		return EntryResult{}, fmt.Errorf("apply: log index %d: the data has been dropped", index)
	}
	var buffer [64]decodedCommand // avoids an allocation for all but large batches
	e, err := decodeEntry(entry, buffer[:])
	if err != nil {
		return EntryResult{}, fmt.Errorf("apply: log index %d: %w", index, err)
	}

	out := EntryResult{}
	swapped := s.swapped
	if e.kind == kindSession {
		s.clock.open(e.session, e.wall)
		s.unixMilli = e.wall / 1e6
	} else {
		s.clock.advance(e.session, e.elapsed)
		s.clock.alignWall(e.session, e.unixMilli)
		s.unixMilli = e.unixMilli
		out.Results = make([]Result, len(e.commands))
		s.events = make([]*tree.Event, 0, len(e.commands))
		s.changes = make([]mvcc.Event, 0, len(e.commands))
		for i := range e.commands {
			out.Results[i] = s.applyCommand(&e.commands[i])
			out.Cost += e.commands[i].fixedCost()
		}
		out.Cost += uncachedScanFactor * s.scanned
		s.scanned = 0
		// Every batch ends with the housekeeping that depends on cluster time.
		s.expireLeasesAndLogins()
		s.updateSettings()
		s.abortOversizedRestore()
		out.CompactedEarly = s.compactHistory()
		out.Trimmed = s.v3.Keys.Trim()
		// Hand over the events that the commands have collected in s.
		out.Events = s.events
		s.events = nil
		out.Changes = s.changes
		s.changes = nil
		out.V3 = s.activity
		s.activity = V3Activity{}
	}

	// s.swapped describes the last completed restore, so it changes only if this entry committed one.
	if s.swapped != swapped {
		done := s.swapped.Swapped
		out.Swapped = &done
	}

	s.appliedIndex = index
	s.historyHash = new(historyHasher).next(s, entry, &out)
	return out, nil
}

// Skip advances the applied index over an entry without commands, such as a Raft configuration change. Otherwise a
// reader waiting for that index would block forever.
func (s *State) Skip(index LogIndex) {
	if index > s.appliedIndex {
		s.appliedIndex = index
	}
}

// applyCommand authorizes and executes one command of an entry.
func (s *State) applyCommand(cmd *decodedCommand) (result Result) {
	if cmd.other == nil {
		result = cmd.key.apply(s) // a KeyCommand checks its own authorization
	} else if denied := s.authorize(cmd.other); denied != nil {
		result.Err = denied
	} else {
		result = cmd.other.apply(s)
	}

	if result.Err != nil {
		result.Err.Index = s.index
		// The cause may point into the entry, which the result must not retain.
		result.Err.Cause = strings.Clone(result.Err.Cause)
	}
	return result
}

// emit adds an event to the history and to the result of the current entry.
func (s *State) emit(ev *tree.Event) Result {
	s.history.Add(ev)
	s.events = append(s.events, ev)
	return Result{Event: ev}
}

// emitInternal increments the store index for a restore, or for a change of the members or the cluster version. etcd
// stores the latter two as hidden keys, so its indices advance in the same way.
func (s *State) emitInternal() Result {
	return s.emit(s.event(tree.ActionInternal, s.nextIndex(), nil, nil))
}

func (s *State) nextIndex() tree.Index {
	s.index++
	return s.index
}

// newError returns an error at the current store index. Failed commands do not increment it.
func (s *State) newError(code Code, cause string) *Error {
	return &Error{Code: code, Cause: cause, Index: s.index}
}

func (s *State) event(a tree.Action, index tree.Index, node, prev *tree.Node) *tree.Event {
	return &tree.Event{Action: a, Index: index, Node: node, Prev: prev, Clock: s.clock.export()}
}
