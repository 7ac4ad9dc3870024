package health

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/node/internal/wait"
	"holdfast/transport/latency"
	"holdfast/transport/peer"
)

// auditInterval is how often a member compares its history hash with the other voters, if it has applied new entries.
const auditInterval = 10 * time.Second

// ErrDiverged means that applying the same log produced a different state on this member than on the majority.
var ErrDiverged = errors.New("this member's state differs from the majority")

// divergence records a state mismatch between members at a log index.
type divergence struct {
	since  time.Time
	index  kernel.LogIndex
	others []uint64 // members whose state differs from this member's
}

// HistoryHash is the hash of everything that was applied up to a log index.
type HistoryHash struct {
	Index kernel.LogIndex
	Hash  uint64
}

// History holds a member's recent history hashes.
type History interface {
	// HistoryHashAt returns the hash at a recent log index, or the latest hash for index 0.
	HistoryHashAt(kernel.LogIndex) (HistoryHash, bool)
}

// Auditor compares this member's history hash with the hashes of the other voters.
type Auditor struct {
	roster   *members.Roster
	history  History
	log      *logs.Logger
	diverged atomic.Pointer[divergence] // nil unless a mismatch was detected
}

// NewAuditor returns an auditor for the member's history.
func NewAuditor(roster *members.Roster, history History, log *logs.Logger) *Auditor {
	return &Auditor{roster: roster, history: history, log: log}
}

var hashMethod = peer.Method[kernel.LogIndex, uint64]{Service: members.Service, Name: "hash"}

// Register registers the hash RPC with s.
func (a *Auditor) Register(s *peer.Server) {
	hashMethod.Handle(s, func(_ context.Context, _ peer.Caller, index kernel.LogIndex) (uint64, error) {
		if h, known := a.history.HistoryHashAt(index); known && index > 0 {
			return h.Hash, nil
		}
		return 0, errors.New("no hash is available for the requested index")
	})
}

// Diverged reports whether members have different states at the same log index, with no majority.
func (a *Auditor) Diverged() bool { return a.diverged.Load() != nil }

// Run compares hashes periodically. It returns nil when ctx is done, or an error that wraps ErrDiverged.
func (a *Auditor) Run(ctx context.Context) error {
	var lastAudited kernel.LogIndex
	for wait.Sleep(ctx, auditInterval) {
		mine, known := a.history.HistoryHashAt(0) // index 0 selects the latest hash
		if !known || mine.Index == lastAudited {
			continue
		}
		// Without a lineage, the other members might belong to another cluster with the same ID.
		hasLineage := a.roster.PeerClient().Identity.Lineage != (kernel.Lineage{})
		if !hasLineage {
			continue
		}
		lastAudited = mine.Index
		if !wait.Sleep(ctx, a.roster.ElectionTimeout()) { // give the other members time to apply the entry
			break
		}
		if err := a.Compare(mine); err != nil {
			return err
		}
	}
	return nil
}

// Compare queries the voters for their hashes at mine.Index. It returns ErrDiverged if a majority agrees on a different
// hash. If the hashes differ and none has a majority, the correct state is unknown, and [Auditor.Diverged] returns
// true.
func (a *Auditor) Compare(mine HistoryHash) error {
	ctx, cancel := latency.WithTimeout(context.Background(), a.roster.ElectionTimeout())
	defer cancel()
	voters := a.roster.Voters()
	votes := map[uint64]int{} // number of voters per hash
	var dissenters []uint64
	for _, voter := range voters {
		if voter.ID == a.roster.Self.ID {
			votes[mine.Hash]++
			continue
		}
		hash, err := hashMethod.Call(ctx, a.roster.PeerClient(), voter.Addr, mine.Index)
		if err != nil {
			continue // the voter is down, or has no hash for this index
		}
		votes[hash]++
		if hash != mine.Hash {
			dissenters = append(dissenters, voter.ID)
		}
	}

	majorityAgrees := votes[mine.Hash] > len(voters)/2
	for hash, count := range votes {
		if hash != mine.Hash && count > len(voters)/2 {
			return fmt.Errorf("log index %d: %w: history hash is %016x, expected %016x; the cause may be faulty memory, a faulty disk or a bug on this member, or another member running from an old copy of its data directory; see docs/guides/troubleshooting.md",
				mine.Index, ErrDiverged, mine.Hash, hash)
		}
	}
	if len(dissenters) == 0 || majorityAgrees {
		a.diverged.Store(nil)
		return nil
	}
	a.recordDivergence(mine.Index, dissenters)
	return nil
}

// recordDivergence records a mismatch with other members at a log index. Only the first of consecutive mismatches is
// logged, and it determines the start time.
func (a *Auditor) recordDivergence(index kernel.LogIndex, others []uint64) {
	since := time.Now()
	if previous := a.diverged.Load(); previous != nil {
		since = previous.since
	} else {
		a.log.Warnf("audit: log index %d: state mismatch between members; a majority of members do not agree on the state; see docs/guides/troubleshooting.md",
			index)
	}
	a.diverged.Store(&divergence{since: since, index: index, others: others})
}
