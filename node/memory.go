package node

import "context"

// HoldState registers that the caller will keep a version of the store for as long as a client takes to read it. If the member
// needs that memory, it calls abort in a new goroutine, which should close the client's connection. The caller must call release.
func (m *Member) HoldState(abort func()) (release func()) {
	held, releaseHeld := m.replica.HoldState(context.Background())
	stop := context.AfterFunc(held, abort)
	return func() {
		stop()
		releaseHeld()
	}
}

// ShedCopies is for a process that has exceeded its memory limit by excess bytes. It aborts the responses and backups whose
// old versions of the keys may account for that, and reports whether there were any.
func (m *Member) ShedCopies(excess int64) bool { return m.replica.ShedCopies(excess) }

// Defragment moves the keys to new memory, so that the space of deleted keys can be used for values of any size. The member keeps
// serving. collect must run the garbage collector. It returns false if the member stops first.
func (m *Member) Defragment(collect func()) (finished bool) { return m.replica.Defragment(collect) }
