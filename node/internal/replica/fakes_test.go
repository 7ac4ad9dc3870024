package replica

import (
	"sync/atomic"
	"time"

	"holdfast/node/internal/members"

	"github.com/hashicorp/raft"
)

// fakeRaft is a stub leader that does not apply entries on its own.
type fakeRaft struct {
	entries chan []byte
	err     error // error for every entry
}

func (f *fakeRaft) ApplyLog(entry raft.Log, _ time.Duration) raft.ApplyFuture {
	f.entries <- entry.Data
	return fakeFuture{}
}

func (f *fakeRaft) Await(raft.Future) error { return f.err }

type fakeFuture struct{ response any }

func (f fakeFuture) Error() error  { return nil }
func (f fakeFuture) Index() uint64 { return 0 }
func (f fakeFuture) Response() any { return f.response }

// fakeOwner is a logOwner with fixed positions. It records the errors that it receives.
type fakeOwner struct {
	snapshot           members.LogPosition
	applied, committed uint64
	conflict, failure  error
}

func (o *fakeOwner) appliedSnapshot() (snapshotEnd, error) {
	return snapshotEnd{index: o.snapshot.Index, term: o.snapshot.Term}, nil
}
func (o *fakeOwner) lastWrittenSnapshot() uint64 { return o.snapshot.Index }
func (o *fakeOwner) appliedIndex() uint64        { return o.applied }
func (o *fakeOwner) commitIndex() uint64         { return o.committed }
func (o *fakeOwner) noteConflict(err error)      { o.conflict = err }
func (o *fakeOwner) beforeAppend(int)            {}
func (o *fakeOwner) noteStored(uint64)           {}
func (o *fakeOwner) noteLogEmptied()             {}
func (o *fakeOwner) offersState() bool           { return false }
func (o *fakeOwner) fatal(err error)             { o.failure = err }

// noRaft returns the holder of a raft instance that is still being created.
func noRaft() *atomic.Pointer[raft.Raft] { return new(atomic.Pointer[raft.Raft]) }
