package raftrpc

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"holdfast/internal/invariant"
	"holdfast/transport/link"

	"github.com/hashicorp/raft"
)

var (
	_ raft.Transport   = (*instanceTransport)(nil)
	_ raft.WithPreVote = (*instanceTransport)(nil)
)

// instanceTransport is the raft.Transport of one raft instance.
type instanceTransport struct {
	t      *Transport
	ctx    context.Context // canceled when the instance is retired or the Transport is closed
	cancel context.CancelFunc

	// consumer is unbuffered, so an RPC is always owned either by this package, which can fail it, or by raft, which
	// will respond to it.
	consumer chan raft.RPC
	// turn is a semaphore that an RPC holds from before raft receives it until raft responds. raft's main loop handles
	// one RPC at a time anyway. The semaphore keeps the log from changing between receiveInstall's check and the
	// install.
	turn chan struct{}

	pipelines pipelineTable
}

func newInstanceTransport(t *Transport) *instanceTransport {
	it := &instanceTransport{t: t, consumer: make(chan raft.RPC), turn: make(chan struct{}, 1)}
	it.ctx, it.cancel = context.WithCancel(t.ctx)
	return it
}

// Consumer returns the channel from which raft receives inbound RPCs.
func (it *instanceTransport) Consumer() <-chan raft.RPC { return it.consumer }

// LocalAddr returns the address that peers use for this server.
func (it *instanceTransport) LocalAddr() raft.ServerAddress {
	return raft.ServerAddress(it.t.cfg.Links.Addr())
}

// SetHeartbeatHandler is a no-op, as raft.Transport permits. A heartbeat handler is not safe: it
// changes raft's term and state on a goroutine of the transport while raft's main loop still acts
// as the leader. The leader's next entry would then be written with the new leader's term
// (hashicorp/raft#695).
func (it *instanceTransport) SetHeartbeatHandler(handler func(raft.RPC)) {}

// AppendEntriesPipeline is not supported, because raft's pipeline can get stuck after a follower's disk has stalled
// (hashicorp/raft#612). AppendEntries uses a [pipeline] instead.
func (it *instanceTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// isHeartbeat reports whether a request is one of raft's heartbeats. It uses the same criteria as
// raft's own transport.
func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return r.PrevLogEntry == 0 && r.PrevLogTerm == 0 && len(r.Entries) == 0 && r.LeaderCommitIndex == 0
}

// AppendEntries sends entries that follow args.PrevLogEntry, and sets args.Entries to the entries that resp refers to,
// which may be more or fewer than before. This is safe with raft v1.8.0, which builds new args for each call, reads
// args.Entries afterward to update the follower's progress, and then sends the rest.
//
// Redundant heartbeats are skipped (see suppressesHeartbeat). Other requests are sent again if they fail (see
// appendWithRetries).
func (it *instanceTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if isHeartbeat(args) {
		if it.ctx.Err() == nil && it.t.suppressesHeartbeat(id, args.Term) {
			*resp = raft.AppendEntriesResponse{Term: args.Term, Success: true}
			return nil
		}
		return it.newPipeline(ClassHeartbeat, id, target).exchange(args, resp)
	}
	it.t.addressGuard.onRequest(id, args.Term)

	if err := it.checkTerm(id, args.Term); err != nil {
		return err
	}
	args.Entries = args.Entries[:fitEntries(args.Entries)]
	for _, e := range args.Entries {
		if e.Type == TermOnly {
			return fmt.Errorf("raftrpc: append to %s at %s: entry %d: %w", id, target, e.Index, ErrTermOnly)
		}
	}
	if err := it.appendWithRetries(id, target, args, resp); err != nil {
		return err
	}

	acknowledged := resp.Success && len(args.Entries) > 0
	if acknowledged {
		invariant.Check(func() error { return it.verifyAcknowledged(id, args, resp) })
	}
	if acknowledged || resp.Term > args.Term {
		return it.t.addressGuard.beginRead(id, target, args.Term)
	}
	return nil
}

// verifyAcknowledged checks a success that raft is about to count toward a commit, for the follower and for itself.
func (it *instanceTransport) verifyAcknowledged(
	id raft.ServerID, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	// The log is checked before the term, because a later leader may replace the entries.
	if err := it.t.cfg.Log.VerifySynced(matchIndex(args)); err != nil && it.checkTerm(id, args.Term) == nil {
		return fmt.Errorf("raftrpc: raft would count the leader toward a commit: %w", err)
	}
	return it.t.progress.verify(id, args, resp)
}

// checkTerm rejects requests from a deposed leader. raft v1.8.0 does not wait for its replication goroutines to exit,
// so they could send the next leader's entries, snapshot or commit index under the old term. raft updates its term
// before changing any of these, so a request that passes this check is safe.
func (it *instanceTransport) checkTerm(id raft.ServerID, term uint64) error {
	if it.t.cfg.CurrentTerm() > term {
		return fmt.Errorf("raftrpc: request to %s: term %d has ended: %w", id, term, raft.ErrNotLeader)
	}
	return nil
}

// RequestVote implements raft.Transport.
func (it *instanceTransport) RequestVote(
	id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	if err := it.t.cfg.CheckCampaign(args.LastLogIndex, args.LastLogTerm); err != nil {
		return err
	}
	return it.call(outboundRequest{
		class:   ClassVote,
		kind:    link.KindVote,
		target:  id,
		addr:    target,
		timeout: it.t.cfg.VoteTimeout,
		encode:  func(b []byte, timeout time.Duration) []byte { return appendVoteRequest(b, timeout, args) },
		decode:  func(payload []byte) error { return decodeVoteResponse(payload, resp) },
	})
}

// RequestPreVote implements raft.WithPreVote.
func (it *instanceTransport) RequestPreVote(
	id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	if err := it.t.cfg.CheckCampaign(args.LastLogIndex, args.LastLogTerm); err != nil {
		return err
	}
	return it.call(outboundRequest{
		class:   ClassVote,
		kind:    link.KindPreVote,
		target:  id,
		addr:    target,
		timeout: it.t.cfg.VoteTimeout,
		encode:  func(b []byte, timeout time.Duration) []byte { return appendPreVoteRequest(b, timeout, args) },
		decode:  func(payload []byte) error { return decodePreVoteResponse(payload, resp) },
	})
}

// TimeoutNow makes the target start an election immediately, as part of a leadership transfer.
func (it *instanceTransport) TimeoutNow(
	id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse,
) error {
	return it.call(outboundRequest{
		class:   ClassVote,
		kind:    link.KindTimeoutNow,
		target:  id,
		addr:    target,
		timeout: it.t.cfg.VoteTimeout,
		encode:  func(b []byte, timeout time.Duration) []byte { return appendTimeoutNowRequest(b, timeout, args) },
		decode:  func(payload []byte) error { return decodeTimeoutNowResponse(payload, resp) },
	})
}

// InstallSnapshot sends args and then args.Size bytes of data.
func (it *instanceTransport) InstallSnapshot(
	id raft.ServerID,
	target raft.ServerAddress,
	args *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	it.t.addressGuard.onRequest(id, args.Term)
	if err := it.checkTerm(id, args.Term); err != nil {
		return err
	}
	it.pipelines.take(id) // the install may delete entries that the follower has acknowledged in these responses
	if err := it.install(id, target, args, resp, data); err != nil {
		return err
	}
	if resp.Term > args.Term {
		return it.t.addressGuard.beginRead(id, target, args.Term)
	}
	return nil
}

// EncodePeer encodes an address for DecodePeer. raft calls LocalAddr only when it starts, so this server's address is
// replaced with the current one.
func (it *instanceTransport) EncodePeer(id raft.ServerID, addr raft.ServerAddress) []byte {
	if id == it.t.cfg.LocalID {
		addr = it.LocalAddr()
	}
	return []byte(addr)
}

// DecodePeer decodes an address from EncodePeer, dropping any ID that [Qualify] appended.
func (it *instanceTransport) DecodePeer(b []byte) raft.ServerAddress {
	return HostPort(raft.ServerAddress(b))
}

// Qualify appends a server's ID to its address. Otherwise raft would treat two servers that reuse an address as the
// same server.
func Qualify(addr raft.ServerAddress, id raft.ServerID) raft.ServerAddress {
	return addr + "/" + raft.ServerAddress(id)
}

// HostPort returns an address without the ID that [Qualify] may have appended.
func HostPort(addr raft.ServerAddress) raft.ServerAddress {
	hostPort, _, _ := strings.Cut(string(addr), "/")
	return raft.ServerAddress(hostPort)
}
