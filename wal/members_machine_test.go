//go:build gate

package wal_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/clustertest"
	"holdfast/jepsen"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/transport"
	"holdfast/wal"
)

// machine is a member with its disk and its history.
type machine struct {
	w    *world
	name string
	dir  string
	disk *disk
	life int

	node   *clustertest.Node
	failed chan struct{} // closed when the member has failed and must stop
}

func (m *machine) start() error {
	m.life++
	failed := make(chan struct{})
	m.failed = failed
	network := slowNetwork{Network: m.w.memory.Host(m.name), delay: &m.w.delay}
	m.node.ClientNetwork = network
	m.node.Config.Network = network
	m.node.Config.Replica = node.ReplicaConfig{
		ElectionTimeout: 200 * time.Millisecond, Tick: 100 * time.Millisecond, SnapshotEntries: 200,
		SnapshotCheck: 100 * time.Millisecond, TrailingBytes: 4 << 10, SegmentBytes: 16 << 10,
		Observer: historyObserver{w: m.w, name: m.name, life: m.life},
	}
	// In production Fatal ends the process. In this test at least Raft's main goroutine must
	// end, because it is the only one that appends to the log. It panics when its log fails.
	m.node.Config.Fatal = func(err error) {
		if !errors.Is(err, errDisk) {
			m.w.fail("%s: fatal: %v", m.name, err)
		}
		close(failed)
		runtime.Goexit()
	}
	return m.node.TryStart()
}

// historyObserver records in the history what a member reports.
type historyObserver struct {
	w    *world
	name string
	life int
}

// Applied implements node.Observer.
func (o historyObserver) Applied(a node.AppliedState) {
	c := jepsen.Commit{
		Member:     o.name,
		Life:       o.life,
		LogIndex:   uint64(a.Index),
		Term:       a.Term,
		Hash:       a.Hash,
		StoreIndex: uint64(a.StoreIndex),
		Now:        int64(a.Now),
		Session:    a.Session.Term,
		Restored:   a.Restored,
	}
	for _, e := range a.Events {
		c.Events = append(c.Events, jepsen.EventOf(e))
	}
	o.w.mu.Lock()
	defer o.w.mu.Unlock()
	c.At = o.w.now()
	o.w.run.Commits = append(o.w.run.Commits, c)
}

// Role implements node.Observer.
func (o historyObserver) Role(state string, term uint64) {
	o.w.mu.Lock()
	defer o.w.mu.Unlock()
	o.w.run.Roles = append(o.w.run.Roles, jepsen.Role{
		Member: o.name,
		Life:   o.life,
		At:     o.w.now(),
		State:  state,
		Term:   term,
	})
}

// Synced implements node.Observer.
func (o historyObserver) Synced(uint64) {}

// Reading implements node.Observer.
func (o historyObserver) Reading() func(_, _ uint64) { return func(_, _ uint64) {} }

// ChangingMembers implements node.Observer.
func (o historyObserver) ChangingMembers(kernel.MemberChange) func() { return func() {} }

// Storing implements node.Observer.
func (o historyObserver) Storing(uint64, uint64, uint64) {}

// Configured implements node.Observer.
func (o historyObserver) Configured(node.ConfigurationState) {}

// Reached implements node.Observer.
func (o historyObserver) Reached(node.Probe) {}

// Voted implements node.Observer.
func (o historyObserver) Voted(term uint64, candidate string, readBack bool) {
	o.w.mu.Lock()
	defer o.w.mu.Unlock()
	o.w.run.Votes = append(o.w.run.Votes, jepsen.Vote{
		Member: o.name, Life: o.life, At: o.w.now(), Term: term, Candidate: candidate, ReadBack: readBack,
	})
}

// slowNetwork delays all messages.
type slowNetwork struct {
	transport.Network
	delay *atomic.Int64
}

// Listen implements transport.Network.
func (n slowNetwork) Listen(addr string) (net.Listener, error) {
	l, err := n.Network.Listen(addr)
	return slowListener{Listener: l, delay: n.delay}, err
}

// Dial implements transport.Network.
func (n slowNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return slowConn{Conn: c, delay: n.delay}, nil
}

type slowListener struct {
	net.Listener
	delay *atomic.Int64
}

func (l slowListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return slowConn{Conn: c, delay: l.delay}, nil
}

type slowConn struct {
	net.Conn
	delay *atomic.Int64
}

func (c slowConn) Write(b []byte) (int, error) {
	time.Sleep(time.Duration(c.delay.Load()))
	return c.Conn.Write(b)
}

// disk is the disk of a member's log.
type disk struct {
	off      atomic.Bool  // the power is off: no writes are done
	failSync atomic.Bool  // every sync of the log fails
	lies     atomic.Bool  // syncs succeed but make nothing durable
	slow     atomic.Int64 // additional duration of each sync, in nanoseconds

	mu     sync.Mutex
	synced map[string]int64 // by path, the length of a file's records when it was synced
}

var errDisk = errors.New("the disk is broken")

func newDisk() *disk { return &disk{synced: map[string]int64{}} }

// do executes an operation. Records are only appended, so the synced length of a segment says what
// a power failure leaves. Concurrent changes of older segments and of other files are treated as if
// they had happened before the cut.
func (d *disk) do(op, path string, do func() error) error {
	segment := strings.Trim(filepath.Base(path), "0123456789") == ""
	sync := op == "sync" && segment
	if (op == "append" || sync) && d.off.Load() || sync && d.failSync.Load() {
		return fmt.Errorf("%s %s: %w", op, filepath.Base(path), errDisk)
	}
	if sync {
		time.Sleep(time.Duration(d.slow.Load()))
	}
	if err := do(); err != nil {
		return err
	}
	last := path
	if op == "append" {
		var err error
		if last, err = wal.LastSegment(filepath.Dir(path)); err != nil {
			return err
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	size := length(path)
	switch {
	case sync && !d.lies.Load(), last != path && !d.lies.Load(): // tidwall/wal syncs a full segment by itself
		d.synced[path] = size
	case size < d.synced[path]:
		d.synced[path] = size
	}
	return nil
}

// length returns the length of a file without its preallocated zeros.
func length(path string) int64 {
	content, err := os.ReadFile(path)
	if err != nil {
		return 0
	}
	return int64(len(bytes.TrimRight(content, "\x00")))
}

// tear removes a part of the log's last segment that was not synced, and reports whether there was
// any.
func (d *disk) tear(rng *rand.Rand, dir string) (bool, error) {
	path, err := wal.LastSegment(dir)
	if err != nil {
		return false, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	size := length(path)
	if size <= d.synced[path] {
		return false, nil
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return false, err
	}
	clear(content[d.synced[path]+rng.Int64N(size-d.synced[path]):]) // zeros, as they were preallocated
	return true, os.WriteFile(path, content, 0o600)
}
