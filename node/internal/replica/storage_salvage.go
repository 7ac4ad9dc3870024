package replica

import (
	"errors"
	"io"
	"math"
	"path/filepath"
	"slices"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/wal"

	"github.com/hashicorp/raft"
)

// DamagedMember is a stopped member that cannot start. Its State ends before the damage, but its Servers and Voters are
// the latest that are readable. It holds no open files.
type DamagedMember struct {
	StoppedMember
	// MaxIndex is the highest log index of which any file has a trace.
	MaxIndex kernel.LogIndex
	// KeptUntil is when the last entry in State was written, or zero if State ends with a snapshot.
	KeptUntil time.Time

	dir string
}

// ReadDamaged reads what remains of the member in dir, without modifying any file.
func ReadDamaged(dir string) (*DamagedMember, error) {
	m := &DamagedMember{dir: dir}
	salvage, err := wal.OpenSalvage(dir, func(state io.Reader) (err error) {
		m.State, err = loadSnapshot(state)
		return err
	})
	if err != nil {
		return nil, err
	}
	if salvage.KeptIndex == 0 {
		m.State = kernel.New()
	}
	err = salvage.Replay(func(entry *raft.Log) error {
		m.KeptUntil = entry.AppendedAt
		if err := applyEntry(m.State, entry); err != nil {
			return err
		}
		m.recordTrace() // the commit index is not known yet
		return nil
	})
	if err != nil {
		return nil, err
	}

	m.Committed = kernel.LogIndex(salvage.Committed)
	m.LastTerm = salvage.KeptTerm
	m.MaxIndex = kernel.LogIndex(salvage.MaxIndex)
	m.term = max(salvage.MaxTerm, m.State.ClockSession().Term)
	m.Servers = members.PeersOf(salvage.Configuration.Servers)
	m.Voters = members.PeersOf(members.Voters(salvage.Configuration.Servers))
	if salvage.ConfigurationIndex <= salvage.KeptIndex {
		m.addUnconfiguredMembers()
	}
	return m, nil
}

// addUnconfiguredMembers adds the members that are only in the member table to Servers, because the configuration that
// added them may be the damaged entry.
func (m *DamagedMember) addUnconfiguredMembers() {
	for _, member := range m.State.Members() {
		if !slices.ContainsFunc(m.Servers, func(s members.Peer) bool { return s.ID == member.ID }) {
			addr := members.PeerAddr(members.MainURL(member.PeerURLs))
			m.Servers = append(m.Servers, members.Peer{ID: member.ID, Addr: string(addr)})
		}
	}
}

// Salvage is like [StoppedMember.KeepOnly], and then replaces the other files, which it moves to the directory keep.
//
// The new snapshot comes first, and follows every entry in the old files. After an interruption, ReadDamaged therefore
// returns the same data, and Salvage can be repeated with the same directory.
func (m *DamagedMember) Salvage(keep string, self members.Peer, described kernel.Member, lineage kernel.Lineage) error {
	snapshots, err := wal.OpenSnapshots(filepath.Join(m.dir, "snapshots"), math.MaxInt) // removes no old snapshot
	if err != nil {
		return err
	}
	writer := StoppedMember{State: m.State, FormerID: m.FormerID, stores: &stores{snapshots: snapshots}, term: m.term}
	m.State.Skip(m.MaxIndex)
	if err := writer.KeepOnly(self, described, lineage); err != nil {
		return err
	}
	if err := wal.MoveDamaged(m.dir, keep); err != nil {
		return err
	}

	stable, err := wal.OpenStable(filepath.Join(m.dir, "stable"))
	if err != nil {
		return err
	}
	if err := stable.SetUint64(keyTerm, m.term); err != nil {
		return err
	}
	log, err := wal.Open(filepath.Join(m.dir, "log"), wal.Options{})
	if err != nil {
		return err
	}
	return errors.Join(log.Reset(uint64(m.State.AppliedIndex())+1), log.Close())
}
