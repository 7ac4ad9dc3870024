package raftrpc

import (
	"bytes"
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/transport/link"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// An invalid request is rejected and counted, and never reaches raft.
func TestInvalidRPCIsRejected(t *testing.T) {
	beat := appendAppendRequest(nil, senderTimeout, heartbeat(1))
	forged := heartbeat(1)
	forged.RPCHeader = headerOf("s3")
	malformed := Faults{RejectedMalformed: 1}
	for name, tt := range map[string]struct {
		kind    link.Kind
		payload []byte
		want    Faults
	}{
		"trailing bytes": {kind: link.KindAppend, payload: append(bytes.Clone(beat), 0), want: malformed},
		"too few bytes":  {kind: link.KindAppend, payload: beat[:len(beat)-1], want: malformed},
		"vote with an append's payload": {
			kind:    link.KindVote,
			payload: appendAppendRequest(nil, senderTimeout, entries(1, 0, "x")),
			want:    malformed,
		},
		"empty install":              {kind: link.KindInstall, want: malformed},
		"a chunk without an install": {kind: link.KindChunk, payload: beat},
		"another sender": {
			kind:    link.KindHeartbeat,
			payload: appendAppendRequest(nil, senderTimeout, forged),
			want:    Faults{RejectedNotAdmitted: 1},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPair(t, nil, func(rpc raft.RPC) (any, error) {
					t.Errorf("raft got a %T", rpc.Command)
					return nil, errors.New("no")
				})
				_, err := p.link().Call(t.Context(), tt.kind, tt.payload)
				require.ErrorIs(t, err, link.ErrRemote)
				require.Equal(t, tt.want, p.called.Stats().Faults)
			})
		})
	}
}

func TestInboundRequestsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := make(chan struct{})
		p := newPair(t, nil, func(rpc raft.RPC) (any, error) {
			<-free
			return agree(rpc)
		})
		for range maxInboundRequests {
			p.link().Notify(link.KindHeartbeat, appendAppendRequest(nil, senderTimeout, heartbeat(1)))
		}
		_, err := p.append(heartbeat(1))
		require.ErrorContains(t, err, ErrBusy.Error())
		require.EqualValues(t, maxInboundRequests, p.called.inbound.Load())
		close(free)
		synctest.Wait()
		require.Zero(t, p.called.inbound.Load())
	})
}

func TestInboundEntriesAreBounded(t *testing.T) {
	for _, count := range []int{1, maxEntries} {
		synctest.Test(t, func(t *testing.T) {
			free := make(chan struct{})
			p := newPair(t, nil, func(rpc raft.RPC) (any, error) {
				<-free
				return agree(rpc)
			})
			request := appendAppendRequest(nil, senderTimeout, entries(1, 0, make([]string, count)...))
			for range maxInboundEntries / max(count, minRequestEntries) {
				p.link().Notify(link.KindAppend, request)
			}
			_, err := p.link().Call(t.Context(), link.KindAppend, request)
			require.ErrorContains(t, err, ErrBusy.Error())
			require.Zero(t, p.called.inbound.Load(), "heartbeats and votes have their own limit")
			close(free)
			synctest.Wait()
			require.Zero(t, p.called.appends.entries.Load())
		})
	}
}

// raft blocks while it stores a configuration or a term.
func TestResponseDoesNotWaitForLaterRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		handle := make(chan struct{})
		defer close(handle)
		p := newPair(t, nil, func(rpc raft.RPC) (any, error) {
			<-handle
			return agree(rpc)
		})
		first, err := p.link().Start(link.KindAppend, appendAppendRequest(nil, senderTimeout, entries(1, 0, "a")))
		require.NoError(t, err)
		p.link().Notify(link.KindAppend, appendAppendRequest(nil, senderTimeout, entries(1, 1, "b")))
		synctest.Wait()
		handle <- struct{}{}
		ctx, cancel := context.WithTimeout(t.Context(), senderTimeout)
		defer cancel()
		_, err = first.Wait(ctx)
		require.NoError(t, err)
	})
}

// raft keeps the entries that it gets, so later frames must not change them.
func TestReceivedEntriesAreNotOverwritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var kept []*raft.Log
		p := newPair(t, nil, func(rpc raft.RPC) (any, error) {
			kept = append(kept, rpc.Command.(*raft.AppendEntriesRequest).Entries...)
			return agree(rpc)
		})
		for i := range 5 {
			req := entries(1, uint64(i), strings.Repeat(string(rune('a'+i)), 1000))
			_, err := p.append(req)
			require.NoError(t, err)
			clear(req.Entries[0].Data)
		}
		for i, l := range kept {
			require.Equal(t, strings.Repeat(string(rune('a'+i)), 1000), string(l.Data))
		}
	})
}

func TestIncompleteTransportConfigIsRejected(t *testing.T) {
	good := Config{LocalID: "s1", Links: &link.Manager{}, AppliedIndex: func() uint64 { return 0 }}
	for field, change := range map[string]func(*Config){
		"LocalID":      func(c *Config) { c.LocalID = "" },
		"Links":        func(c *Config) { c.Links = nil },
		"AppliedIndex": func(c *Config) { c.AppliedIndex = nil },
	} {
		c := good
		change(&c)
		_, err := New(c)
		require.ErrorContains(t, err, field)
	}
	c := good
	require.NoError(t, c.validate())
	c.setDefaults()
	require.Equal(t, DefaultHeartbeatTimeout, c.HeartbeatTimeout)
}

// No request, and no chunk after it, makes the server panic or goes without a response.
func FuzzServe(f *testing.F) {
	vote := &raft.RequestVoteRequest{RPCHeader: headerOf("s1"), Term: 3}
	f.Add(byte(link.KindAppend), appendAppendRequest(nil, senderTimeout, entries(1, 0, "a")), []byte{})
	f.Add(byte(link.KindVote), appendVoteRequest(nil, senderTimeout, vote), []byte{})
	f.Add(byte(link.KindInstall), appendInstallRequest([]byte{1}, senderTimeout, install(1, 9, 3)), []byte("\x01abc"))
	f.Fuzz(func(t *testing.T, kind byte, request, chunk []byte) {
		synctest.Test(t, func(t *testing.T) {
			p := newPair(t, nil, agree)
			p.link().Notify(link.Kind(kind)%link.KindPropose, request)
			p.link().Notify(link.KindChunk, chunk)
			time.Sleep(2 * DefaultInstallProgressTimeout)
			synctest.Wait()
			require.Zero(t, p.called.inbound.Load())
			require.Zero(t, p.called.appends.entries.Load())
			require.Empty(t, p.called.bodies.readers)
		})
	})
}

func TestPeerThatIsNotAdmittedCannotReplicate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, func(c *Config) {
			c.Admit = func(context.Context, *link.Link, Class, raft.RPCHeader) error { return net.ErrClosed }
		}, agree)
		for _, req := range []any{entries(2, 0, "a"), install(2, 100, 2), heartbeat(2)} {
			require.Error(t, p.replicate(req))
		}
		require.EqualValues(t, 3, p.called.Stats().RejectedNotAdmitted)
	})
}
