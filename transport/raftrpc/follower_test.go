package raftrpc

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"holdfast/transport/transporttest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// These tests show what goes wrong in a raft v1.8.0 follower without the transport's checks.

// A repeated install must not roll back the follower or delete acknowledged entries. With the check disabled (blind),
// raft v1.8.0 does both.
func TestDuplicateInstallSnapshotDoesNotRollBackState(t *testing.T) {
	for _, blind := range []bool{false, true} {
		for _, commit := range []uint64{100, 103} {
			t.Run(fmt.Sprintf("blind %v, commit %d", blind, commit), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					network := transporttest.NewMemory()
					follower := newMember(t, network, "s2", func(c *Config) {
						if blind {
							c.AppliedIndex = func() uint64 { return 0 }
						}
					})
					follower.start(t)
					p := &pair{network: network, called: follower.t, caller: newTransport(t, network, "s1", nil)}
					p.h = attachFake(t, p.caller, agree)

					snapshot, err := json.Marshal(machineState{Index: 100, List: []string{"snapshot"}})
					require.NoError(t, err)
					send := func() {
						resp, err := p.install(install(2, 100, int64(len(snapshot))), strings.NewReader(string(snapshot)))
						require.NoError(t, err)
						require.Equal(t, true, resp.Success)
						require.EqualValues(t, 2, resp.Term)
					}
					send()
					req := entries(2, 100, "a", "b", "c")
					req.LeaderCommitIndex = commit
					resp, err := p.append(req)
					require.NoError(t, err)
					require.True(t, resp.Success, "101 to 103 are acknowledged")
					eventually(t, "the commit index to be applied", func() bool {
						return follower.machine.applied() == commit
					})

					send() // the same install again
					last, err := follower.store.LastIndex()
					require.NoError(t, err)
					if blind {
						require.EqualValues(t, 100, follower.machine.applied())
						require.Zero(t, last, "without the check, the follower rolls back")
						return
					}
					require.Equal(t, commit, follower.machine.applied())
					require.EqualValues(t, 103, last)
					resp, err = p.append(entries(2, 103, "d"))
					require.NoError(t, err)
					require.True(t, resp.Success)
				})
			})
		}
	}
}

// A commit index beyond the request's entries does not commit entries that another leader has left
// behind them.
func TestFollowerDoesNotCommitStaleEntriesOfOldLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		follower := newMember(t, network, "s2", nil)
		follower.start(t)
		p := &pair{network: network, called: follower.t, caller: newTransport(t, network, "s1", nil)}
		p.h = attachFake(t, p.caller, agree)
		tail := entries(2, 0, "a", "stale", "stale")
		_, err := p.append(tail)
		require.NoError(t, err)

		// The leader of term 3 has a different entry 2. This request checks only entry 1.
		req := entries(3, 1)
		req.PrevLogTerm = 2
		req.LeaderCommitIndex = 3
		resp, err := p.append(req)
		require.NoError(t, err)
		require.True(t, resp.Success)
		synctest.Wait()
		require.Equal(t, []string{"a"}, follower.machine.state().List)
	})
}

// A request that begins below the follower's snapshot is accepted from the end of the snapshot on.
// raft v1.8.0 alone (blind) rejects it.
func TestAppendBeforeSnapshotIsAccepted(t *testing.T) {
	for _, blind := range []bool{false, true} {
		for prev, sent := range map[uint64][]string{
			100: {"a"},
			99:  {"x", "a", "b"},
			97:  {"x", "x", "x", "a"},
			98:  {"x"},
			96:  nil,
			0:   slices.Repeat([]string{"x"}, 101),
		} {
			if blind && prev == 0 {
				continue // raft does not check the entry before the first one
			}
			t.Run(fmt.Sprintf("blind %v, after %d", blind, prev), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					network := transporttest.NewMemory()
					var follower *member
					follower = newMember(t, network, "s2", func(c *Config) {
						c.AppliedIndex = func() uint64 { return follower.machine.applied() }
						if !blind {
							c.LastSnapshot = func() (index, term uint64) { return 100, 2 }
						}
					})
					follower.start(t)
					p := &pair{network: network, called: follower.t, caller: newTransport(t, network, "s1", nil)}
					p.h = attachFake(t, p.caller, agree)
					snapshot, err := json.Marshal(machineState{Index: 100, List: []string{"snapshot"}})
					require.NoError(t, err)
					installed, err := p.install(install(2, 100, int64(len(snapshot))), strings.NewReader(string(snapshot)))
					require.NoError(t, err)
					require.Equal(t, true, installed.Success)

					resp, err := p.append(entries(2, prev, sent...))
					require.NoError(t, err)
					require.Equal(t, !blind || prev == 100, resp.Success)
					last, err := follower.store.LastIndex()
					require.NoError(t, err)
					switch end := prev + uint64(len(sent)); {
					case end <= 100 || !resp.Success:
						require.Zero(t, last)
					default:
						require.Equal(t, end, last)
						first, err := follower.store.FirstIndex()
						require.NoError(t, err)
						require.EqualValues(t, 101, first)
					}
				})
			})
		}
	}
}

// A request that contradicts the snapshot's last entry, or continues with a lower term, is left
// unchanged for raft to reject.
func TestInconsistentAppendRequestIsNotTrimmedToSnapshot(t *testing.T) {
	lastSnapshot := func() (index, term uint64) { return 100, 2 }
	request := func(terms ...uint64) *raft.AppendEntriesRequest {
		r := entries(3, 98)
		r.PrevLogTerm = 1
		for i, term := range terms {
			r.Entries = append(r.Entries, &raft.Log{Index: 99 + uint64(i), Term: term})
		}
		return r
	}
	for _, bad := range [][]uint64{{1, 1}, {1, 3, 3}, {1, 1, 1}} {
		r := request(bad...)
		skipSnapshotted(r, lastSnapshot)
		require.Equal(t, request(bad...), r)
	}
	r := request(1, 2, 3)
	skipSnapshotted(r, lastSnapshot)
	require.EqualValues(t, 100, r.PrevLogEntry)
	require.EqualValues(t, 2, r.PrevLogTerm)
	require.Len(t, r.Entries, 1)
}

// A TermOnly entry is neither sent nor accepted. A leader can read one if the log is compacted while it builds a
// request. A follower that acknowledged it would be missing the command.
func TestCompactedPlaceholderEntryIsNotReplicated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		follower := newMember(t, network, "s2", nil)
		follower.start(t)
		p := &pair{network: network, called: follower.t, caller: newTransport(t, network, "s1", nil)}
		p.h = attachFake(t, p.caller, agree)
		req := entries(2, 0, "a", "b")
		req.Entries[1].Type = TermOnly
		req.Entries[1].Data = nil
		_, err := p.append(req)
		require.ErrorIs(t, err, ErrTermOnly)
		last, err := follower.store.LastIndex()
		require.NoError(t, err)
		require.Zero(t, last)
		_, _, err = decodeAppendRequest(appendAppendRequest(nil, senderTimeout, req))
		require.Error(t, err)
	})
}

// A deposed leader sends nothing in its old term, because its log and snapshot may already come from the next leader.
func TestDeposedLeaderSendsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		term := uint64(2)
		follower := newMember(t, network, "s2", nil)
		follower.start(t)
		p := &pair{network: network, called: follower.t, caller: newTransport(t, network, "s1", func(c *Config) {
			c.CurrentTerm = func() uint64 { return term }
		})}
		p.h = attachFake(t, p.caller, agree)
		_, err := p.append(entries(2, 0, "a"))
		require.NoError(t, err)

		term++
		_, err = p.append(entries(2, 1, "b"))
		require.ErrorIs(t, err, raft.ErrNotLeader)
		_, err = p.install(install(2, 100, 2), strings.NewReader("{}"))
		require.ErrorIs(t, err, raft.ErrNotLeader)
		last, err := follower.store.LastIndex()
		require.NoError(t, err)
		require.EqualValues(t, 1, last)
	})
}

// A candidate whose pre-vote has failed starts an election when it receives a TimeoutNow.
func TestCandidateAcceptsTimeoutNow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		var candidate *member
		candidate = newMember(t, network, "s2", func(c *Config) {
			c.CurrentTerm = func() uint64 { return candidate.running.Load().CurrentTerm() }
		})
		candidate.start(t)
		servers := []raft.Server{{ID: "s2", Address: "s2:2380"}, {ID: "s3", Address: "s3:2380"}}
		require.NoError(t, candidate.raft.BootstrapCluster(raft.Configuration{Servers: servers}).Error())
		eventually(t, "a candidate", func() bool { return candidate.raft.State() == raft.Candidate })
		term := candidate.raft.CurrentTerm()

		leader := newTransport(t, network, "s1", nil).Raft()
		req := &raft.TimeoutNowRequest{RPCHeader: headerOf("s1")}
		require.NoError(t, leader.TimeoutNow("s2", "s2:2380", req, &raft.TimeoutNowResponse{}))
		synctest.Wait()
		require.Equal(t, term+1, candidate.raft.CurrentTerm())
	})
}

// A candidate that installs a snapshot of its own term forgets the sender when it sends nothing more.
func TestCandidateForgetsLeaderAfterSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		candidate := newMember(t, network, "s2", nil)
		candidate.start(t)
		configuration := raft.Configuration{Servers: []raft.Server{{ID: "s1", Address: "s1:2380"}, {ID: "s2", Address: "s2:2380"}}}
		require.NoError(t, candidate.raft.BootstrapCluster(configuration).Error())
		eventually(t, "a candidate", func() bool { return candidate.raft.State() == raft.Candidate })

		p := &pair{network: network, called: candidate.t, caller: newTransport(t, network, "s1", nil)}
		p.h = attachFake(t, p.caller, func(raft.RPC) (any, error) { return nil, ErrBusy })
		snapshot, err := json.Marshal(machineState{Index: 100})
		require.NoError(t, err)
		req := install(candidate.raft.CurrentTerm(), 100, int64(len(snapshot)))
		req.Configuration = raft.EncodeConfiguration(configuration)
		resp, err := p.install(req, strings.NewReader(string(snapshot)))
		require.NoError(t, err)
		require.True(t, resp.Success)
		require.NotEmpty(t, candidate.raft.Leader())
		eventually(t, "no leader", func() bool { return candidate.raft.Leader() == "" })
	})
}

// A leader that has stepped down need not wait until its followers have forgotten it (hashicorp/raft#606).
func TestFollowerGrantsPreVoteOnlyToItsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		follower := newMember(t, network, "s2", nil)
		follower.start(t)
		servers := []raft.Server{{ID: "s1", Address: "s1:2380"}, {ID: "s2", Address: "s2:2380"}, {ID: "s3", Address: "s3:2380"}}
		require.NoError(t, follower.raft.BootstrapCluster(raft.Configuration{Servers: servers}).Error())
		leader := newTransport(t, network, "s1", nil).Raft()
		other := newTransport(t, network, "s3", nil).Raft()
		heartbeat := &raft.AppendEntriesRequest{RPCHeader: headerOf("s1"), Term: 2}
		require.NoError(t, leader.AppendEntries("s2", "s2:2380", heartbeat, &raft.AppendEntriesResponse{}))

		isGranted := func(candidate raft.Transport, header raft.RPCHeader) bool {
			req := &raft.RequestPreVoteRequest{RPCHeader: header, Term: 3, LastLogIndex: 1, LastLogTerm: 1}
			var resp raft.RequestPreVoteResponse
			require.NoError(t, candidate.(raft.WithPreVote).RequestPreVote("s2", "s2:2380", req, &resp))
			return resp.Granted
		}
		require.True(t, isGranted(leader, headerOf("s1")))
		require.False(t, isGranted(other, headerOf("s3")))
	})
}
