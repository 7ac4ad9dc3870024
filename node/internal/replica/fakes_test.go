package replica

import (
	"sync"
	"sync/atomic"
	"time"

	"holdfast/node/internal/members"

	"github.com/hashicorp/raft"
)

// fakeRaft is a stub leader that does not apply entries on its own.
type fakeRaft struct {
	mu       sync.Mutex
	term     uint64
	commit   uint64
	servers  []raft.Server
	onVerify func()
	entries  chan []byte
	err      error // error for every entry
}

func (f *fakeRaft) State() raft.RaftState { return raft.Leader }
func (f *fakeRaft) CommitIndex() uint64   { return f.commit }
func (f *fakeRaft) CurrentTerm() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.term
}

func (f *fakeRaft) GetConfiguration() raft.ConfigurationFuture {
	return fakeFuture{servers: f.servers}
}

func (f *fakeRaft) VerifyLeader() raft.Future {
	f.onVerify()
	return fakeFuture{}
}

func (f *fakeRaft) ApplyLog(entry raft.Log, _ time.Duration) raft.ApplyFuture {
	f.entries <- entry.Data
	return fakeFuture{}
}

func (f *fakeRaft) Await(raft.Future) error { return f.err }

func (f *fakeRaft) current() leaderRaft       { return f }
func (f *fakeRaft) LastRequestNumber() uint64 { return 7 }
func (f *fakeRaft) ForceHeartbeats(uint64)    {}

type fakeFuture struct {
	servers  []raft.Server
	response any
}

func (f fakeFuture) Error() error                      { return nil }
func (f fakeFuture) Index() uint64                     { return 0 }
func (f fakeFuture) Response() any                     { return f.response }
func (f fakeFuture) Configuration() raft.Configuration { return raft.Configuration{Servers: f.servers} }

// fakeOwner is a logOwner with fixed positions. It records the errors that it receives.
type fakeOwner struct {
	snapshot           members.LogPosition
	applied, committed uint64
	conflict, failure  error
}

func (o *fakeOwner) appliedSnapshotEnd() (index, term uint64) {
	return o.snapshot.Index, o.snapshot.Term
}
func (o *fakeOwner) appliedIndex() uint64   { return o.applied }
func (o *fakeOwner) commitIndex() uint64    { return o.committed }
func (o *fakeOwner) noteConflict(err error) { o.conflict = err }
func (o *fakeOwner) noteLogEmptied()        {}
func (o *fakeOwner) offerSnapshot() bool    { return false }
func (o *fakeOwner) fatal(err error)        { o.failure = err }

// noRaft returns the holder of a raft instance that is still being created.
func noRaft() *atomic.Pointer[raft.Raft] { return new(atomic.Pointer[raft.Raft]) }
