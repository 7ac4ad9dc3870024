package wal

import (
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/raft"
)

// Reconcile makes log and snapshots agree. Call it each time before raft.NewRaft, also when a raft
// instance is replaced within a process. It reads the newest snapshot completely.
//
// A power cut may happen after a snapshot is durable and before the log was changed accordingly, or
// the other way round. raft notices a contradiction too late or never. These are the cases:
//
//   - The newest intact snapshot ends after the log, or the log has another term at the snapshot's
//     last index. Then the log contains nothing that is still needed, and would reject the next
//     entries. It is reset to begin after the snapshot.
//   - There is a gap between the newest intact snapshot and the log, or a newer snapshot is damaged
//     and its entries are not in the log. Then entries and votes that other members rely on are
//     lost. Reconcile returns ErrEntriesLost, and the member must not start.
//   - A newer snapshot is damaged, but all its entries are in the log. The snapshot is set aside.
func Reconcile(l *Log, s *Snapshots) error {
	p, err := planReconcile(s.dir, l)
	if err != nil {
		return fmt.Errorf("reconcile log and snapshots: %w", err)
	}
	for _, d := range p.damaged {
		s.logf("quarantined damaged snapshot %s; its entries are still in the log: %v", d.id, d.fault)
		if err := s.setAside(d.id); err != nil {
			return fmt.Errorf("reconcile log and snapshots: %w", err)
		}
	}
	if p.resetTo == 0 {
		return nil
	}
	l.opts.Logf("%s", p.why)
	if err := l.Reset(p.resetTo); err != nil {
		return fmt.Errorf("reconcile log and snapshots: %w", err)
	}
	return nil
}

// logReader contains the methods of a log that planReconcile needs.
type logReader interface {
	bounds() (first, next uint64)
	GetLog(index uint64, out *raft.Log) error
}

// reconcileSteps says what Reconcile has to do.
type reconcileSteps struct {
	base    *foundSnapshot  // newest intact snapshot, or nil
	damaged []foundSnapshot // newer than base; their entries are in the log
	resetTo uint64          // 0 if the log need not be reset
	why     string
}

func planReconcile(snapDir string, l logReader) (p reconcileSteps, err error) {
	found, err := scanSnapshots(snapDir)
	if err != nil {
		return p, err
	}
	for i := range found {
		c := &found[i]
		if c.fault == nil {
			c.fault = checkSnapshot(snapDir, c.id)
		}
		if c.fault == nil {
			p.base = c
			break
		}
		if !errors.Is(c.fault, ErrCorrupt) {
			return p, c.fault
		}
		p.damaged = append(p.damaged, *c)
	}
	if err := p.checkStart(l); err != nil {
		return p, err
	}
	if err := p.decideReset(l); err != nil {
		return p, err
	}
	for _, d := range p.damaged {
		inLog, err := sameTerm(l, d.id)
		if err != nil {
			return p, err
		}
		if !inLog || p.resetTo != 0 {
			return p, p.entriesLost(fmt.Sprintf("snapshot %s is damaged, and neither an older snapshot nor the log contains its entries", d.id))
		}
	}
	return p, nil
}

// checkStart returns an error if there is a gap between snapshot and log.
func (p *reconcileSteps) checkStart(l logReader) error {
	first, _ := l.bounds()
	var base uint64
	if p.base != nil {
		base = p.base.id.index
	}
	if base+1 >= first {
		return nil
	}
	return p.entriesLost(fmt.Sprintf("the log starts at entry %d, but no intact snapshot covers entry %d (the newest ends at %d)", first, first-1, base))
}

func (p *reconcileSteps) decideReset(l logReader) error {
	if p.base == nil {
		return nil
	}
	id := p.base.id
	first, next := l.bounds()
	if id.index >= next {
		p.resetTo = id.index + 1
		p.why = fmt.Sprintf("snapshot %s is ahead of the last log entry %d; resetting the log to start at entry %d", id, next-1, p.resetTo)
		return nil
	}
	if id.index < first {
		return nil // the log begins right after the snapshot: no term to compare
	}
	same, err := sameTerm(l, id)
	if err == nil && !same {
		p.resetTo = id.index + 1
		p.why = fmt.Sprintf("the term of snapshot %s does not match the log; resetting the log to start at entry %d", id, p.resetTo)
	}
	return err
}

// sameTerm reports whether the log contains the last entry of a snapshot.
func sameTerm(l logReader, id snapID) (bool, error) {
	var e raft.Log
	err := l.GetLog(id.index, &e)
	if errors.Is(err, raft.ErrLogNotFound) {
		return false, nil
	}
	return err == nil && e.Term == id.term, err
}

// entriesLost returns the error ErrEntriesLost with an explanation.
func (p *reconcileSteps) entriesLost(why string) error {
	var b strings.Builder
	for _, d := range p.damaged {
		fmt.Fprintf(&b, "; snapshot %s: %v", d.id, d.fault)
	}
	return fmt.Errorf("%w: %s; starting this member could lose committed entries or votes; %s%s", ErrEntriesLost, why, faultRemedy, b.String())
}
