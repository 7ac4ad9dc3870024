package raftrpc

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/transport/transporttest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

var movedS2 = raft.Server{ID: "s2", Address: Qualify("s2:2380", "s2")}

// agreeInTerm2 responds like a follower in term 2.
func agreeInTerm2(rpc raft.RPC) (any, error) {
	resp, err := agree(rpc)
	switch r := resp.(type) {
	case *raft.AppendEntriesResponse:
		r.Success = r.Term == 2
		r.Term = 2
	case *raft.InstallSnapshotResponse:
		r.Success = r.Term == 2
		r.Term = 2
	}
	return resp, err
}

// replicate sends an AppendEntries or InstallSnapshot request.
func (p *pair) replicate(req any) error {
	if snapshot, ok := req.(*raft.InstallSnapshotRequest); ok {
		_, err := p.install(snapshot, strings.NewReader("{}"))
		return err
	}
	_, err := p.append(req.(*raft.AppendEntriesRequest))
	return err
}

func TestAddressChangeWaitsUntilRaftHasHandledResponse(t *testing.T) {
	for name, test := range map[string]struct {
		requests []any
		waits    bool
	}{
		"no requests":                  {},
		"entries":                      {requests: []any{entries(2, 0, "a")}, waits: true},
		"entries, then a heartbeat":    {requests: []any{entries(2, 0, "a"), heartbeat(2)}, waits: true},
		"entries, then a late request": {requests: []any{entries(2, 0, "a"), entries(1, 1)}, waits: true},
		"entries, then no entries":     {requests: []any{entries(2, 0, "a"), entries(2, 1)}},
		"entries, then a snapshot":     {requests: []any{entries(2, 0, "a"), install(2, 100, 2)}},
		"append with a stale term":     {requests: []any{entries(1, 1)}, waits: true},
		"snapshot with a stale term":   {requests: []any{install(1, 100, 2)}, waits: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPair(t, nil, agreeInTerm2)
				for _, req := range test.requests {
					require.NoError(t, p.replicate(req))
				}

				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				changed := false
				err := p.caller.ChangeAddress(ctx, movedS2, func() error {
					changed = true
					return nil
				})
				require.Equal(t, !test.waits, changed)
				require.ErrorIs(t, err, ctx.Err())
				require.NoError(t, p.replicate(entries(2, 1, "b")))
			})
		})
	}
}

func TestWaitingAddressChangeProceedsAfterNextRequest(t *testing.T) {
	for name, test := range map[string]struct {
		peer     raft.ServerID
		term     uint64
		proceeds bool
	}{
		"same peer":    {peer: "s2", term: 2, proceeds: true},
		"another peer": {peer: "s3", term: 2},
		"earlier term": {peer: "s2", term: 1},
		"later term":   {peer: "s3", term: 3, proceeds: true},
	} {
		t.Run(name, func(t *testing.T) {
			var g addressGuard
			g.onRequest("s2", 2)
			require.NoError(t, g.beginRead("s2", "s2:2380", 2))
			ready := g.beginChange(movedS2)
			g.onRequest(test.peer, test.term)
			select {
			case <-ready:
				require.True(t, test.proceeds)
			default:
				require.False(t, test.proceeds)
			}
		})
	}
}

func TestResponsesFromOldAddressFailDuringAddressChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, nil, agreeInTerm2)
		require.NoError(t, p.caller.ChangeAddress(t.Context(), movedS2, func() error {
			for _, req := range []any{entries(2, 0, "a"), entries(1, 1), install(1, 100, 2)} {
				require.ErrorContains(t, p.replicate(req), "peer address is being updated")
			}
			return p.h.AppendEntries(movedS2.ID, movedS2.Address, entries(2, 0, "a"), new(raft.AppendEntriesResponse))
		}))
	})
}

// pausingTransport pauses after each acknowledgment of entries, like a goroutine that is preempted.
type pausingTransport struct{ raft.Transport }

func (p pausingTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	err := p.Transport.AppendEntries(id, target, args, resp)
	if err == nil && len(args.Entries) > 0 {
		time.Sleep(2 * time.Millisecond)
	}
	return err
}

// Each change starts after raft has received a response, and before raft reads the peer's record. The race detector
// checks that the read comes first.
func TestAddressChangeDoesNotRaceWithReplication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		learner := newMember(t, network, "s2", nil)
		learner.start(t)
		m := newMember(t, network, "s1", nil)
		var err error
		m.raft, err = raft.NewRaft(m.config(), m.machine, m.store, m.store, m.snaps, pausingTransport{Transport: m.t.Raft()})
		require.NoError(t, err)
		require.NoError(t, m.raft.BootstrapCluster(raft.Configuration{Servers: []raft.Server{
			{ID: "s1", Address: "s1:2380"},
			{ID: "s2", Address: "s2:2380", Suffrage: raft.Nonvoter},
		}}).Error())
		c := &cluster{network: network, members: []*member{m, learner}}
		c.leader(t, nil)

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for i := range 10 {
			value := strconv.Itoa(i)
			m.apply(t, value)
			time.Sleep(time.Millisecond)
			moved := raft.Server{ID: "s2", Address: Qualify("s2:2380", raft.ServerID(value))}
			require.NoError(t, m.t.ChangeAddress(ctx, moved, func() error {
				return m.raft.AddNonvoter(moved.ID, moved.Address, 0, 0).Error()
			}))
			c.agrees(t, value)
			time.Sleep(time.Second) // let replication become idle
		}
	})
}
