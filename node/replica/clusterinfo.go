package replica

import (
	"context"
	"encoding/binary"
	"fmt"

	"holdfast/kernel"
	"holdfast/transport"
)

// Freshness says how current a member's knowledge of its cluster is. The values are sent to other
// members.
type Freshness byte

const (
	// Empty: the log contains only the first configuration. The member has never heard from a
	// leader.
	Empty Freshness = 'b' // blank
	// Behind: the member has entries that it has not applied, and knows no leader that could tell
	// which of them are committed.
	Behind Freshness = 'h' // 'b' is Empty
	// UpToDate: the member has applied everything that was committed when it was asked.
	UpToDate Freshness = 'c'
)

// ClusterInfo is a member's answer to a new member that asks about the cluster.
type ClusterInfo struct {
	ClusterID uint64
	// Lineage is the cluster's. It is zero if the member that answers has none.
	Lineage   kernel.Lineage
	Freshness Freshness
	Members   []kernel.Member
}

// answerMember answers a question of another member. It returns false if it does not know the kind of
// frame.
func (r *Replica) answerMember(f frame) (answer frame, known bool) {
	switch f.kind {
	case frameAskClusterInfo:
		return frame{frameClusterInfo, f.id, r.clusterInfo().append(nil)}, true
	case frameHash:
		return r.answerHash(f), true
	case frameLastCommitted:
		return r.answerLastCommitted(f), true
	case frameAskRemoved:
		return r.answerRemoved(f), true
	case frameAskHealth:
		return r.answerHealth(f), true
	case frameAskVoucher:
		return r.answerVoucher(f), true
	}
	return frame{}, false
}

// clusterInfo returns what this member knows about its cluster.
func (r *Replica) clusterInfo() ClusterInfo {
	t := ClusterInfo{ClusterID: r.cfg.ClusterID, Freshness: Behind}
	rf := r.currentRaft()
	last, err := r.log.LastIndex()
	_, leader := rf.LeaderWithID()
	switch {
	case leader != "" && r.caughtUp() && r.state.lastCommandTerm.Load() == rf.CurrentTerm() && r.appliedAll():
		t.Freshness = UpToDate
	case err == nil && last <= 1 && r.newestSnapshotIndex() == 0:
		t.Freshness = Empty
	}
	t.Members = r.state.view().Members
	return t
}

// appliedAll waits until this member has applied what was committed when it was called. A follower that is
// a little behind may not know yet that a member was removed, and would tell a new one at the same address
// the old id.
func (r *Replica) appliedAll() bool {
	ctx, cancel := r.electionContext()
	defer cancel()
	index, err := r.readIndex(ctx)
	return err == nil && r.state.waitApplied(ctx, index) == nil
}

func (t ClusterInfo) append(b []byte) []byte {
	b = append(binary.BigEndian.AppendUint64(b, t.ClusterID), byte(t.Freshness))
	for i := range t.Members {
		b = kernel.AppendMember(b, &t.Members[i])
	}
	return b
}

func decodeClusterInfo(b []byte) (ClusterInfo, error) {
	if len(b) < 9 {
		return ClusterInfo{}, fmt.Errorf("%w: truncated cluster info", errFrame)
	}
	t := ClusterInfo{ClusterID: binary.BigEndian.Uint64(b), Freshness: Freshness(b[8])}
	if t.Freshness != Empty && t.Freshness != Behind && t.Freshness != UpToDate {
		return ClusterInfo{}, fmt.Errorf("%w: freshness %q", errFrame, b[8])
	}
	var err error
	if t.Members, err = kernel.DecodeMembers(b[9:]); err != nil {
		return ClusterInfo{}, fmt.Errorf("%w: %w", errFrame, err)
	}
	return t, nil
}

// AskClusterInfo asks the member with the peer address addr what it knows about its cluster.
func AskClusterInfo(ctx context.Context, nw transport.Network, addr string) (ClusterInfo, error) {
	got, peer, err := requestOnNewConn(ctx, nw, addr, transport.ClusterIdentity{FeatureLevel: kernel.BuildFeatureLevel}, frameAskClusterInfo, nil)
	if err != nil {
		return ClusterInfo{}, err
	}
	if got.kind != frameClusterInfo {
		return ClusterInfo{}, fmt.Errorf("query %s: unexpected response type %d: %w", addr, got.kind, errFrame)
	}
	t, err := decodeClusterInfo(got.body)
	if err != nil {
		return ClusterInfo{}, fmt.Errorf("query %s: %w", addr, err)
	}
	t.Lineage = peer.Lineage
	return t, nil
}

// requestOnNewConn opens a connection to the member at addr, sends one request, and returns the
// answer and the member's identity.
func requestOnNewConn(ctx context.Context, nw transport.Network, addr string, self transport.ClusterIdentity, kind byte, body []byte) (frame, transport.ClusterIdentity, error) {
	nc, peer, err := transport.DialProto(ctx, nw, addr, transport.ProtoMember, self)
	if err != nil {
		return frame{}, peer, fmt.Errorf("query %s: %w", addr, err)
	}
	c := newPeerConn(nc, new(counters), func(kernel.LogIndex, uint64) {})
	defer func() {
		c.fail(ErrStopped)
		<-c.readerDone
	}()
	got, err := c.request(ctx, kind, body)
	if err != nil {
		return frame{}, peer, fmt.Errorf("query %s: %w", addr, err)
	}
	return got, peer, nil
}
