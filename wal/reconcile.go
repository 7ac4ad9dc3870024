package wal

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/hashicorp/raft"
)

// Reconcile makes the log consistent with the snapshots. Call it before every raft.NewRaft, including when a Raft
// instance is replaced within a process.
//
// It has to read the newest snapshot in full, so it passes the state to load, which saves Raft from reading it again.
// If that snapshot is damaged, the reader fails before its end, and load is called again with the next older one. load
// need not read everything. Its error is returned if the snapshot is intact.
//
// A power failure can occur between persisting a snapshot and updating the log, and Raft detects the inconsistency too
// late or not at all. There are three cases:
//
//   - The newest intact snapshot is ahead of the log, or their terms conflict. The log is obsolete and would reject the
//     next entries, so it is reset to start after the snapshot.
//   - There is a gap between that snapshot and the log, or a newer snapshot is corrupt and the log does not cover it.
//     Entries that other members rely on are lost: Reconcile returns ErrEntriesLost, and the member must not start.
//   - A newer snapshot is corrupt, but the log covers it. The snapshot is renamed with the suffix ".damaged".
func Reconcile(l *Log, s *Snapshots, load func(state io.Reader) error) error {
	plan, err := planReconcile(s.dir, l, load)
	if err != nil {
		return fmt.Errorf("reconcile log and snapshots: %w", err)
	}
	for _, damaged := range plan.damaged {
		s.logf("quarantined damaged snapshot %s; its entries are still in the log: %v", damaged.id, damaged.corruption)
		if err := s.quarantine(damaged.id); err != nil {
			return fmt.Errorf("reconcile log and snapshots: %w", err)
		}
	}
	if plan.resetTo == 0 {
		return nil
	}
	if first, next := l.bounds(); first < next { // resetting an empty log discards nothing
		l.opts.Logf("%s", plan.reason)
	}
	if err := l.Reset(plan.resetTo); err != nil {
		return fmt.Errorf("reconcile log and snapshots: %w", err)
	}
	return nil
}

// logReader is the part of a log that planReconcile needs.
type logReader interface {
	bounds() (first, next uint64)
	GetLog(index uint64, out *raft.Log) error
}

// reconcilePlan is the result of planReconcile.
type reconcilePlan struct {
	base    *foundSnapshot  // newest intact snapshot, or nil
	damaged []foundSnapshot // newer than base; their entries are in the log
	resetTo uint64          // 0 if the log need not be reset
	reason  string
}

// planReconcile decides what Reconcile must do, without changing any file. It passes the state of the newest intact
// snapshot to load. If entries are missing from both the log and the snapshots, the error wraps ErrEntriesLost.
func planReconcile(snapDir string, l logReader, load func(io.Reader) error) (reconcilePlan, error) {
	var plan reconcilePlan
	if err := plan.loadNewestIntact(snapDir, load); err != nil {
		return plan, err
	}
	if err := plan.checkStart(l); err != nil {
		return plan, err
	}
	if err := plan.decideReset(l); err != nil {
		return plan, err
	}

	// A damaged snapshot can be given up only if the log has its entries, and is not about to be reset.
	for _, damaged := range plan.damaged {
		inLog, err := sameTerm(l, damaged.id)
		if err != nil {
			return plan, err
		}
		if !inLog || plan.resetTo != 0 {
			return plan, plan.entriesLost(fmt.Sprintf(
				"snapshot %s is damaged, and neither an older snapshot nor the log contains its entries",
				damaged.id))
		}
	}
	return plan, nil
}

// loadNewestIntact passes the snapshots to load, newest first, until one is intact. That one becomes p.base, and the
// newer ones p.damaged. It returns any error other than corruption.
func (p *reconcilePlan) loadNewestIntact(snapDir string, load func(io.Reader) error) error {
	found, err := scanSnapshots(snapDir)
	if err != nil {
		return err
	}
	for i := range found {
		snapshot := &found[i]
		if snapshot.corruption == nil {
			snapshot.corruption = loadSnapshot(snapDir, snapshot.id, load)
		}
		if snapshot.corruption == nil {
			p.base = snapshot
			return nil
		}
		if !errors.Is(snapshot.corruption, ErrCorrupt) {
			return snapshot.corruption
		}
		p.damaged = append(p.damaged, *snapshot)
	}
	return nil
}

// checkStart returns an error if there is a gap between snapshot and log.
func (p *reconcilePlan) checkStart(l logReader) error {
	first, _ := l.bounds()
	var base uint64
	if p.base != nil {
		base = p.base.id.index
	}
	if base+1 >= first {
		return nil
	}
	return p.entriesLost(fmt.Sprintf(
		"the log starts at entry %d, but no intact snapshot covers entry %d (the newest ends at %d)",
		first, first-1, base))
}

// decideReset sets p.resetTo and p.reason if the log cannot continue from the newest intact snapshot: it ends before
// the snapshot, or has another term at the snapshot's index.
func (p *reconcilePlan) decideReset(l logReader) error {
	if p.base == nil {
		return nil
	}
	id := p.base.id
	first, next := l.bounds()
	if id.index >= next {
		p.resetTo = id.index + 1
		p.reason = fmt.Sprintf("snapshot %s is ahead of the last log entry %d; resetting the log to start at entry %d",
			id, next-1, p.resetTo)
		return nil
	}
	if id.index < first {
		return nil // the log begins right after the snapshot: no term to compare
	}

	same, err := sameTerm(l, id)
	if err != nil {
		return err
	}
	if !same {
		p.resetTo = id.index + 1
		p.reason = fmt.Sprintf("the term of snapshot %s does not match the log; resetting the log to start at entry %d",
			id, p.resetTo)
	}
	return nil
}

// sameTerm reports whether the log contains an entry with the snapshot's index and term.
func sameTerm(l logReader, id snapID) (bool, error) {
	var e raft.Log
	err := l.GetLog(id.index, &e)
	if errors.Is(err, raft.ErrLogNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return e.Term == id.term, nil
}

func (p *reconcilePlan) entriesLost(why string) error {
	var b strings.Builder
	for _, d := range p.damaged {
		fmt.Fprintf(&b, "; snapshot %s: %v", d.id, d.corruption)
	}
	return fmt.Errorf("%w: %s; starting this member could lose committed entries or votes%s",
		ErrEntriesLost, why, b.String())
}
