package raftrpc

import (
	"bytes"
	"errors"
	"io"
	"math/rand"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"holdfast/transport/link"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// install returns a request to install a snapshot with the given term, last index and size.
func install(term, index uint64, size int64) *raft.InstallSnapshotRequest {
	return &raft.InstallSnapshotRequest{
		RPCHeader: headerOf("s1"), SnapshotVersion: 1, Term: term, Leader: []byte("s1:2380"),
		LastLogIndex: index, LastLogTerm: term, Configuration: configuration, ConfigurationIndex: 1, Size: size,
	}
}

// newInstallPair is like newPair, but f does not receive the heartbeat that precedes an install.
func newInstallPair(t *testing.T, change func(*Config), f handlerFunc) *pair {
	return newPair(t, change, func(rpc raft.RPC) (any, error) {
		if _, isHeartbeat := rpc.Command.(*raft.AppendEntriesRequest); isHeartbeat {
			return agree(rpc)
		}
		return f(rpc)
	})
}

func (p *pair) install(req *raft.InstallSnapshotRequest, data io.Reader) (raft.InstallSnapshotResponse, error) {
	var resp raft.InstallSnapshotResponse
	err := p.h.InstallSnapshot("s2", "s2:2380", req, &resp, data)
	return resp, err
}

// Snapshots of all sizes arrive complete.
func TestInstallSnapshotDeliversSnapshotsOfAllSizes(t *testing.T) {
	for _, size := range []int{0, 1, 1000, chunkBytes - 1, chunkBytes, chunkBytes + 1, (chunkWindow+3)*chunkBytes + 7} {
		synctest.Test(t, func(t *testing.T) {
			want := make([]byte, size)
			rand.New(rand.NewSource(int64(size))).Read(want)
			var request any
			var got []byte
			var p *pair
			p = newInstallPair(t, nil, func(rpc raft.RPC) (any, error) {
				request = rpc.Command
				require.True(t, p.called.Installing())
				var err error
				got, err = io.ReadAll(iotest.HalfReader(rpc.Reader))
				return &raft.InstallSnapshotResponse{RPCHeader: headerOf("s2"), Term: 2, Success: true}, err
			})
			req := install(2, 9, int64(size))
			resp, err := p.install(req, bytes.NewReader(want))
			require.NoError(t, err)
			require.Equal(t, raft.InstallSnapshotResponse{RPCHeader: headerOf("s2"), Term: 2, Success: true}, resp)
			require.Equal(t, req, request)
			require.True(t, bytes.Equal(want, got), "%d bytes", size)
			synctest.Wait()
			require.False(t, p.called.Installing())
			require.Empty(t, p.called.bodies.readers)
			sent, received := p.caller.Stats().Traffic[ClassInstall], p.called.Stats().Traffic[ClassInstall]
			require.EqualValues(t, 1, received.ReceivedRequests)
			require.Equal(t, sent.SentBytes, received.ReceivedBytes)
			require.Greater(t, sent.SentBytes, uint64(size))
		})
	}
}

// An already applied snapshot does not reach raft. The sender gets raft's response to an empty AppendEntries with the
// same term and leader.
func TestAppliedSnapshotIsNotInstalled(t *testing.T) {
	tests := []struct {
		name           string
		applied, index uint64
		response       raft.AppendEntriesResponse
		passes         bool
	}{
		{name: "newer", applied: 100, index: 101, response: raft.AppendEntriesResponse{}, passes: true},
		{name: "older", applied: 103, index: 100, response: raft.AppendEntriesResponse{Term: 5, Success: true}},
		// With an equal index it must not be installed either: later entries may be acknowledged
		// and not yet applied, and the install would delete them.
		{name: "duplicate", applied: 100, index: 100, response: raft.AppendEntriesResponse{Term: 5, Success: true}},
		{name: "from a deposed leader", applied: 103, index: 100, response: raft.AppendEntriesResponse{Term: 6}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var installs int
				var received *raft.AppendEntriesRequest
				applied := func(c *Config) { c.AppliedIndex = func() uint64 { return tt.applied } }
				p := newPair(t, applied, func(rpc raft.RPC) (any, error) {
					if r, ok := rpc.Command.(*raft.AppendEntriesRequest); ok {
						received = r
						a := tt.response
						return &a, nil
					}
					installs++
					return agree(rpc)
				})
				body := strings.Repeat("s", 2*chunkBytes+5)
				resp, err := p.install(install(5, tt.index, int64(len(body))), strings.NewReader(body))
				require.NoError(t, err)
				require.Equal(t, heartbeat(5), received, "same term and leader, no position, no commit index")
				if tt.passes {
					require.Equal(t, 1, installs)
					require.Zero(t, p.called.Stats().StaleInstalls)
					return
				}
				require.Zero(t, installs)
				require.Equal(t, tt.response.Term, resp.Term)
				require.Equal(t, tt.response.Success, resp.Success)
				require.EqualValues(t, 1, p.called.Stats().StaleInstalls)
			})
		})
	}
}

// The applied index is compared only after raft has responded to all earlier RPCs, including one in progress when the
// install arrives.
func TestInstallSnapshotWaitsForEarlierRPCs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var applied atomic.Uint64
		free := make(chan struct{})
		installed := false
		p := newPair(t, func(c *Config) { c.AppliedIndex = applied.Load }, func(rpc raft.RPC) (any, error) {
			switch r := rpc.Command.(type) {
			case *raft.AppendEntriesRequest:
				if len(r.Entries) > 0 {
					<-free
					applied.Store(matchIndex(r))
				}
			case *raft.InstallSnapshotRequest:
				installed = true
			}
			return agree(rpc)
		})
		done := make(chan error, 2)
		go func() {
			_, err := p.append(entries(1, 9, "ten"))
			done <- err
		}()
		synctest.Wait()
		go func() {
			_, err := p.install(install(1, 10, 3), strings.NewReader("abc"))
			done <- err
		}()
		synctest.Wait()
		close(free)
		require.NoError(t, <-done)
		require.NoError(t, <-done)
		require.False(t, installed)
	})
}

// If a snapshot is shorter or longer than declared, raft's reader gets an error and not an end of
// file, and the sender gets an error, too.
func TestInstallSnapshotFailsOnSizeMismatch(t *testing.T) {
	broken := errors.New("disk on fire")
	tests := []struct {
		name string
		size int64
		data io.Reader
		want error
	}{
		{name: "short", size: 1000, data: strings.NewReader("abc"), want: ErrSnapshotBody},
		{
			name: "short by a byte, in the second chunk",
			size: chunkBytes + 100,
			data: bytes.NewReader(make([]byte, chunkBytes+99)),
			want: ErrSnapshotBody,
		},
		{name: "long", size: 1000, data: zeros{}, want: ErrSnapshotBody},
		{name: "unreadable", size: 1000, data: iotest.ErrReader(broken), want: broken},
		{name: "negative", size: -1, data: zeros{}, want: link.ErrTooLarge},
		{name: "too large", size: MaxSnapshotBytes + 1, data: zeros{}, want: link.ErrTooLarge},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				read := errors.New("raft was not called")
				p := newInstallPair(t, nil, func(rpc raft.RPC) (any, error) {
					_, read = io.Copy(io.Discard, rpc.Reader)
					return nil, read
				})
				_, err := p.install(install(1, 9, tt.size), tt.data)
				require.ErrorIs(t, err, tt.want)
				synctest.Wait()
				require.Error(t, read)
			})
		})
	}
}

// If the next chunk of the body does not arrive, raft's reader gets an error within a limited time.
func TestInstallSnapshotFailsOnMalformedBody(t *testing.T) {
	chunk := func(transfer byte, size int) []byte { return append([]byte{transfer}, make([]byte, size)...) }
	full := chunk(1, chunkBytes)
	for name, tt := range map[string]struct {
		chunks [][]byte
		closes bool
	}{
		"silence":                            {},
		"another transfer":                   {chunks: [][]byte{chunk(2, chunkBytes), chunk(2, 10)}},
		"a small chunk that is not the last": {chunks: [][]byte{chunk(1, 10), full}},
		"an empty chunk":                     {chunks: [][]byte{chunk(1, 0), full, chunk(1, 10)}},
		"a chunk beyond the limit":           {chunks: [][]byte{chunk(1, chunkBytes+10)}},
		"the last chunk too large":           {chunks: [][]byte{full, full}},
		"an end":                             {chunks: [][]byte{full}, closes: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				read := make(chan error, 1)
				p := newInstallPair(t, nil, func(rpc raft.RPC) (any, error) {
					_, err := io.Copy(io.Discard, rpc.Reader)
					read <- err
					return nil, err
				})
				begin := time.Now()
				p.link().Notify(link.KindInstall, appendInstallRequest([]byte{1}, senderTimeout, install(1, 9, chunkBytes+10)))
				for _, payload := range tt.chunks {
					p.link().Notify(link.KindChunk, payload)
				}
				synctest.Wait()
				if tt.closes {
					p.caller.cfg.Links.Close()
				}
				require.ErrorIs(t, <-read, ErrSnapshotBody)
				require.LessOrEqual(t, time.Since(begin), DefaultInstallProgressTimeout)
			})
		})
	}
}

// A chunk beyond the window is dropped, and no later chunk may take its place.
func TestInstallSnapshotFailsIfWindowIsExceeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const chunks = chunkWindow + 2
		p := newPair(t, nil, nil)
		consumer := p.called.Raft().Consumer()
		full := append([]byte{1}, make([]byte, chunkBytes)...)
		p.link().Notify(link.KindInstall, appendInstallRequest([]byte{1}, senderTimeout, install(1, 9, chunks*chunkBytes)))
		for range chunks {
			p.link().Notify(link.KindChunk, full)
		}
		synctest.Wait()
		rpc := <-consumer // the heartbeat
		rpc.Respond(agree(rpc))
		rpc = <-consumer
		defer rpc.Respond(nil, ErrSnapshotBody)
		_, err := io.CopyN(io.Discard, rpc.Reader, chunkBytes)
		require.NoError(t, err)
		p.link().Notify(link.KindChunk, full)
		_, err = io.Copy(io.Discard, rpc.Reader)
		require.ErrorIs(t, err, ErrSnapshotBody)
	})
}

// The sender times out if the receiver stops reading or never responds.
func TestInstallSnapshotTimesOutOnStalledReceiver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := make(chan struct{})
		defer close(free)
		p := newInstallPair(t, nil, func(rpc raft.RPC) (any, error) {
			<-free
			return nil, errors.New("too late")
		})
		begin := time.Now()
		_, err := p.install(install(1, 9, 1<<20), zerosOf(1<<20))
		require.Error(t, err)
		require.Equal(t, DefaultInstallProgressTimeout, time.Since(begin))

		begin = time.Now()
		_, err = p.install(install(1, 9, 3), zerosOf(3))
		require.Error(t, err, "the first is still with raft")
		require.Equal(t, DefaultInstallProgressTimeout, time.Since(begin))
	})
	synctest.Test(t, func(t *testing.T) {
		free := make(chan struct{})
		defer close(free)
		p := newInstallPair(t, nil, func(rpc raft.RPC) (any, error) {
			_, err := io.Copy(io.Discard, rpc.Reader)
			<-free
			return nil, err
		})
		begin := time.Now()
		_, err := p.install(install(1, 9, 3<<20), zerosOf(3<<20))
		require.Error(t, err)
		require.Equal(t, DefaultInstallResponseTimeout+3*time.Second, time.Since(begin))
	})
}

func zerosOf(n int64) io.Reader { return io.LimitReader(zeros{}, n) }

// raft rejects some installs without reading the body. The sender still gets the response.
func TestInstallSnapshotCanBeRejectedBeforeBodyIsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newInstallPair(t, nil, func(raft.RPC) (any, error) { return nil, raft.ErrUnsupportedProtocol })
		_, err := p.install(install(1, 9, 1<<20), zerosOf(1<<20))
		require.ErrorIs(t, err, link.ErrRemote)
		require.ErrorContains(t, err, raft.ErrUnsupportedProtocol.Error())
	})
}

// When the raft instance that reads a snapshot is retired, its reader gets an error.
func TestStoppingRaftInstanceAbortsSnapshotInstall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		read := make(chan error, 1)
		p := newPair(t, nil, nil)
		h := p.called.Raft()
		go func() {
			rpc := <-h.Consumer() // the heartbeat
			rpc.Respond(agree(rpc))
			rpc = <-h.Consumer()
			_, err := io.Copy(io.Discard, rpc.Reader)
			read <- err
			rpc.Respond(nil, err)
		}()
		slow, feed := io.Pipe()
		defer feed.Close()
		failed := make(chan error, 1)
		go func() {
			_, err := p.install(install(1, 9, 1<<20), slow)
			failed <- err
		}()
		synctest.Wait()
		begin := time.Now()
		p.called.Retire()
		require.ErrorIs(t, <-read, ErrSnapshotBody)
		feed.CloseWithError(io.ErrUnexpectedEOF)
		require.Error(t, <-failed)
		require.Zero(t, time.Since(begin))
	})
}
