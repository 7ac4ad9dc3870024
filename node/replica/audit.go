package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"holdfast/kernel"
)

// auditInterval is how often a member compares its state with the other members, if it has changed.
const auditInterval = 10 * time.Second

// ErrDiverged says that this member has applied the same log as the others with a different result.
var ErrDiverged = errors.New("this member's state differs from the majority")

// divergence says that members have had different states at a log index.
type divergence struct {
	since  time.Time
	index  kernel.LogIndex
	others []uint64 // the members whose state differs from that of this one
}

// audit compares history hashes with the other members until the replica stops.
func (r *Replica) audit() {
	var last kernel.LogIndex
	for r.pause(auditInterval) {
		mine, known := r.HistoryHashAt(0)
		// Until the cluster has a lineage, a peer may belong to another cluster with the same ID.
		if !known || mine.Index == last || r.FeatureLevel() == 0 {
			continue
		}
		last = mine.Index
		if !r.pause(r.cfg.ElectionTimeout) { // the other members apply it meanwhile
			return
		}
		if err := r.compareHashes(mine); err != nil {
			r.fatal(err)
			return
		}
	}
}

// compareHashes asks the voters for their hash at the log index of mine. If a majority has another
// hash, this member's state is wrong, and the error is ErrDiverged. If there are different hashes and
// none has a majority, nobody can tell which is right. Then Status.Diverged is set.
func (r *Replica) compareHashes(mine HistoryHash) error {
	ctx, cancel := context.WithTimeout(context.Background(), r.cfg.ElectionTimeout)
	defer cancel()
	voters := r.Voters()
	have := map[uint64]int{mine.Hash: 0} // number of voters by hash
	var others []uint64
	for _, p := range voters {
		history, err := mine.Hash, error(nil)
		if p.ID != r.cfg.ID {
			history, err = requestHash(ctx, r, p.Addr, mine.Index)
		}
		if err == nil {
			have[history]++
		}
		if history != mine.Hash && err == nil {
			others = append(others, p.ID)
		}
	}
	agreed := have[mine.Hash] > len(voters)/2
	for history, members := range have {
		if history != mine.Hash && members > len(voters)/2 {
			return fmt.Errorf("log index %d: %w: history hash is %016x, expected %016x; the cause may be faulty memory, a faulty disk or a bug on this member, or another member running from an old copy of its data directory; see docs/troubleshooting.md",
				mine.Index, ErrDiverged, mine.Hash, history)
		}
	}
	if len(others) == 0 || agreed {
		r.diverged.Store(nil)
		return nil
	}
	since := time.Now()
	if before := r.diverged.Load(); before != nil {
		since = before.since
	} else {
		r.warnf("audit: log index %d: state mismatch between members; a majority of members do not agree on the state; see docs/troubleshooting.md", mine.Index)
	}
	r.diverged.Store(&divergence{since, mine.Index, others})
	return nil
}

// requestHash asks the member at addr for its history hash at a log index.
func requestHash(ctx context.Context, r *Replica, addr string, index kernel.LogIndex) (uint64, error) {
	got, _, err := requestOnNewConn(ctx, r.cfg.Network, addr, r.cfg.Mux.Identity(), frameHash, binary.AppendUvarint(nil, uint64(index)))
	if err != nil {
		return 0, err
	}
	if got.kind != frameHashIs || len(got.body) != 8 {
		return 0, fmt.Errorf("request hash from %s: unexpected response type %d: %w", addr, got.kind, errFrame)
	}
	return binary.BigEndian.Uint64(got.body), nil
}

// answerHash answers frameHash, with frameRefused if the hash is not known.
func (r *Replica) answerHash(f frame) frame {
	index, n := binary.Uvarint(f.body)
	if n == len(f.body) && n > 0 && index > 0 {
		if h, known := r.HistoryHashAt(kernel.LogIndex(index)); known {
			return frame{frameHashIs, f.id, binary.BigEndian.AppendUint64(nil, h.Hash)}
		}
	}
	return frame{frameRefused, f.id, []byte("no hash is available for the requested index")}
}
