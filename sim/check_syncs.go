package sim

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"iter"
	"path"
	"slices"
	"strings"

	"holdfast/jepsen/anomaly"
	"holdfast/kernel"
	"holdfast/sim/disk"
)

// This file checks the sections "Background syncs" and "Applying before the sync" in the comment of package replica. It reads
// the simulated disk to determine what a power cut would leave, so a missing sync is a violation even if the power stays on.

// durability tracks what a process has stored, and how much of that the host has found synced.
type durability struct {
	pending           []pendingEntry // in log order
	written           []string       // the segments that were written since the log was last fully synced
	logDir, stableDir string         // most recently used
	term, voteTerm    uint64         // the highest values that were found synced
	// changed describes what the entry that is being applied has changed, if that must survive a power cut.
	changed string
	// lastStored is the end of the entries that the process has last stored. wasSyncing is set if some were not durable
	// when the last AppendEntries arrived.
	lastStored uint64
	wasSyncing bool
	// acknowledged holds the latest term in which the process has acknowledged entries, and the highest index in that term.
	acknowledged logEntry
}

// pendingEntry is a log entry that is not durable yet.
type pendingEntry struct {
	logEntry
	storedAt        int64
	isConfiguration bool
}

// noteFile records a successful disk operation.
func (d *durability) noteFile(op disk.Op, file string) {
	switch {
	case op == disk.OpOpen && strings.Contains(file, stableFiles):
		d.stableDir = path.Dir(file)
	case op == disk.OpOpen && isSegment(file):
		d.logDir = path.Dir(file)
	case op == disk.OpWrite && isSegment(file) && !slices.Contains(d.written, file):
		d.written = append(d.written, file)
	}
}

// hasUnsynced reports whether an entry up to index is not durable.
func (d *durability) hasUnsynced(index uint64) bool {
	return len(d.pending) > 0 && d.pending[0].index <= index
}

// settle forgets the entries up to index, because they are synced or a snapshot has replaced them.
func (d *durability) settle(index uint64) {
	d.pending = slices.DeleteFunc(d.pending, func(e pendingEntry) bool { return e.index <= index })
}

// markConfiguration records that a pending entry holds a configuration.
func (d *durability) markConfiguration(index uint64) {
	if i := slices.IndexFunc(d.pending, func(e pendingEntry) bool { return e.index == index }); i >= 0 {
		d.pending[i].isConfiguration = true
	}
}

// The layout of a log record after its length. See docs/internals/formats.md.
const (
	recordIndexOffset = 24
	recordTermOffset  = 32
	recordHeaderBytes = 88
)

// records yields the offset of each complete record in the contents of a segment, and the record without its length.
func records(segment []byte) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		for at := 0; ; {
			size, n := binary.Uvarint(segment[at:])
			if size < recordHeaderBytes || size > uint64(len(segment)-at-n) || !yield(at, segment[at+n:][:size]) {
				return
			}
			at += n + int(size)
		}
	}
}

// recordStarts returns the offsets of the complete records in the contents of a segment.
func recordStarts(segment []byte) (offsets []int) {
	for at := range records(segment) {
		offsets = append(offsets, at)
	}
	return offsets
}

// segmentEntries returns the entries, starting at index from, that have a complete record in the contents of a segment.
func segmentEntries(segment []byte, from uint64) (entries []logEntry) {
	for _, record := range records(segment) {
		if index := binary.LittleEndian.Uint64(record[recordIndexOffset:]); index >= from {
			entries = append(entries, logEntry{index: index, term: binary.LittleEndian.Uint64(record[recordTermOffset:])})
		}
	}
	return entries
}

// checkOpenedLog is called when Raft starts. It checks that the log has no unsynced entries from an earlier process, because
// the member acknowledges its existing entries without waiting.
func (p *process) checkOpenedLog() {
	for _, file := range p.m.Disk.Files(p.durable.logDir) {
		if !isSegment(file) {
			continue
		}
		contents, _ := p.m.Disk.ReadFile(file)
		all := segmentEntries(contents, 0)
		synced := len(segmentEntries(p.m.Disk.SyncedPrefix(file), 0))
		if synced < len(all) && !p.durable.hasUnsynced(all[synced].index) {
			p.violate(anomaly.DurabilityViolation, "started with entry %d in its log, which a power cut could lose", all[synced].index)
		}
	}
}

// checkStoring records entries that a member is about to store. It checks that their term and all earlier configurations are
// durable.
func (p *process) checkStoring(first, last, term uint64) {
	p.checkTermSynced(term)
	d := &p.durable
	if first <= d.lastStored && d.wasSyncing {
		p.m.w.reached(probeTruncationDuringSync)
	}
	d.lastStored = last
	d.pending = slices.DeleteFunc(d.pending, func(e pendingEntry) bool { return e.index >= first })
	for _, e := range d.pending {
		if e.isConfiguration {
			p.violate(anomaly.DurabilityViolation, "stored entry %d before it had synced the configuration in entry %d", first, e.index)
		}
	}
	// A delayed request can repeat entries that a snapshot covers, and the log may reject them.
	for index := max(first, p.last.index+1); index <= last; index++ {
		d.pending = append(d.pending, pendingEntry{logEntry: logEntry{index: index, term: term}, storedAt: p.Now()})
	}
}

// checkSynced is called when a member's log treats the entries up to last as durable. It checks that the disk agrees.
func (p *process) checkSynced(last uint64) {
	d := &p.durable
	if !d.hasUnsynced(last) {
		return
	}
	var synced []logEntry
	for _, file := range d.written {
		synced = append(synced, segmentEntries(p.m.Disk.SyncedPrefix(file), d.pending[0].index)...)
	}
	for _, e := range d.pending {
		if e.index <= last && !slices.Contains(synced, e.logEntry) {
			p.violate(anomaly.DurabilityViolation, "treats entry %d of term %d as synced, but a power cut could lose it", e.index, e.term)
			break
		}
	}
	d.settle(last)
	if len(d.pending) == 0 {
		d.written = nil
	}
}

// checkAcknowledged is called when a follower sends a success to the leader of term. It checks that the entries up to last are
// durable, unless a later leader may have replaced them while the response was queued.
func (p *process) checkAcknowledged(last, term uint64) {
	d := &p.durable
	if term > d.acknowledged.term || term == d.acknowledged.term && last > d.acknowledged.index {
		d.acknowledged = logEntry{index: last, term: term}
	}
	if d.hasUnsynced(last) && d.term <= term {
		p.violate(anomaly.DurabilityViolation, "acknowledged the entries up to %d before it had synced entry %d", last, d.pending[0].index)
	}
}

// noteAppendArrived is called when an AppendEntries with the entries after previous, up to last, reaches a member.
func (p *process) noteAppendArrived(previous, last uint64) {
	d := &p.durable
	d.wasSyncing = len(d.pending) > 0
	isResent := func(e pendingEntry) bool { return previous < e.index && e.index <= last }
	if slices.ContainsFunc(d.pending, isResent) {
		p.m.w.reached(probeResentDuringSync)
	}
}

// noteCommands records whether an applied entry has a command that changes more than keys, leases and logins. It has its own
// list, so that it does not depend on the kernel's list of routine commands.
func (d *durability) noteCommands(entry []byte) error {
	commands, err := kernel.EntryCommands(entry)
	for _, c := range commands {
		switch c := c.(type) {
		case *kernel.KeyCommand, *kernel.Expire, *kernel.PutLogin, kernel.V3Command:
		case *kernel.SetLabel:
			if !slices.Contains([]string{kernel.LabelLastBackup, kernel.LabelLastSnapshot, kernel.LabelSnapshotLevel}, c.Name) {
				d.changed = "the label " + c.Name
			}
		default:
			d.changed = cmp.Or(d.changed, fmt.Sprintf("the state with a command of type %T", c))
		}
	}
	return err
}

// checkChangeSynced is called when a member has applied an entry. It checks that a power cut cannot undo a change of anything
// that the member relies on without a leader: the members and their labels, the Raft configuration, the users and roles, the
// settings, the secrets, the lineage, or a restore.
func (p *process) checkChangeSynced(index uint64) {
	d := &p.durable
	if d.changed != "" && d.hasUnsynced(index) {
		p.violate(anomaly.DurabilityViolation, "applied entry %d, which changes %s, before it had synced entry %d",
			index, d.changed, d.pending[0].index)
	}
	d.changed = ""
}

// checkSnapshotSynced is called when a file or directory gets a new name. It checks that a member's own snapshot covers only
// synced entries. A snapshot from the leader is ahead of the applied state, and replaces the log.
func (p *process) checkSnapshotSynced(renamed string) {
	var term, index uint64
	_, name, _ := strings.Cut(renamed, snapshotFiles)
	if _, err := fmt.Sscanf(name, "%d-%d-", &term, &index); err != nil {
		return // not a snapshot
	}
	if d := &p.durable; index <= p.last.index && d.hasUnsynced(index) {
		p.violate(anomaly.DurabilityViolation, "saved a snapshot of entry %d before it had synced entry %d", index, d.pending[0].index)
	}
}

// checkTermSynced checks that a member that acts in a term cannot restart in an earlier one.
func (p *process) checkTermSynced(term uint64) {
	d := &p.durable
	if d.term < term {
		d.term = max(d.term, p.syncedStableValue("CurrentTerm"))
	}
	if d.term < term {
		p.violate(anomaly.DurabilityViolation, "acted in term %d when it had synced only term %d", term, d.term)
	}
}

// checkVoteSynced checks that a member cannot lose its vote in a term.
func (p *process) checkVoteSynced(term uint64) {
	d := &p.durable
	if d.voteTerm < term {
		d.voteTerm = max(d.voteTerm, p.syncedStableValue("LastVoteTerm"))
	}
	if d.voteTerm < term {
		p.violate(anomaly.DurabilityViolation, "voted in term %d before it had synced the vote", term)
	}
}

// syncedStableValue returns the highest number under a key in the synced copies of the stable store, or 0.
func (p *process) syncedStableValue(key string) (value uint64) {
	for _, name := range []string{"stable.0", "stable.1"} {
		record := p.m.Disk.SyncedPrefix(path.Join(p.durable.stableDir, name))
		if _, rest, _ := bytes.Cut(record, []byte(key)); len(rest) >= binary.Size(value) {
			value = max(value, binary.BigEndian.Uint64(rest))
		}
	}
	return value
}
