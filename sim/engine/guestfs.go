package engine

import (
	"bytes"
	"encoding/binary"
	"io/fs"

	"github.com/tetratelabs/wazero/experimental/sys"
	wsys "github.com/tetratelabs/wazero/sys"
)

// readinessPath is the path of the file that a guest polls for socket events; see readinessQueue.
// The path and the host call net_doorbell must not change, because guests built from earlier commits use them.
const readinessPath = "dev/sim/doorbell"

// rootFS is a process's root file system: the machine's disk, plus the file at readinessPath.
type rootFS struct {
	sys.FS
	p *Process
}

// OpenFile implements sys.FS.
func (r *rootFS) OpenFile(path string, flag sys.Oflag, perm fs.FileMode) (sys.File, sys.Errno) {
	if path == readinessPath {
		return &readinessFile{p: r.p}, 0
	}
	return r.FS.OpenFile(path, flag, perm)
}

// readinessQueue is a process's queue of sockets with pending events. A socket is queued at most once, which bounds the
// queue.
type readinessQueue struct {
	fd    int32 // the guest's file descriptor for the readiness file, or -1 if not yet registered
	queue []*socket
}

// notify adds the socket to the readiness queue and wakes its process.
func (s *socket) notify(at int64) {
	p := s.p
	if p == nil || p.done || s.queued || !s.known() {
		return
	}
	s.queued = true
	p.readiness.queue = append(p.readiness.queue, s)
	p.wake(at)
}

// take dequeues socket IDs into b as little-endian uint32 values and returns the count.
func (d *readinessQueue) take(b []byte) int {
	n := min(len(b)/4, len(d.queue))
	for i, s := range d.queue[:n] {
		s.queued = false
		binary.LittleEndian.PutUint32(b[4*i:], uint32(s.id))
	}
	d.queue = append(d.queue[:0], d.queue[n:]...)
	return n
}

// readinessFile is the readiness queue as an open file. A process waits for it with the poller, and then
// reads the events with the host call net_news.
type readinessFile struct {
	sys.UnimplementedFile
	p        *Process
	nonblock bool
}

// Stat implements sys.File. It reports a pipe, so that package os uses the poller to wait for it.
func (f *readinessFile) Stat() (wsys.Stat_t, sys.Errno) {
	return wsys.Stat_t{Mode: fs.ModeNamedPipe | 0o600, Nlink: 1}, 0
}

// IsNonblock implements sys.PollableFile.
func (f *readinessFile) IsNonblock() bool { return f.nonblock }

// SetNonblock implements sys.PollableFile.
func (f *readinessFile) SetNonblock(on bool) sys.Errno {
	f.nonblock = on
	return 0
}

// Poll implements sys.PollableFile.
func (f *readinessFile) Poll(sys.Pflag, int32) (bool, sys.Errno) {
	return len(f.p.readiness.queue) > 0, 0
}

// stdio captures the standard output and standard error of a process.
type stdio struct{ p *Process }

// Write implements io.Writer; it never fails.
func (s stdio) Write(b []byte) (int, error) {
	s.p.enter()
	s.p.step(opStdio, 0, 0, 0, b)
	s.p.m.output.add(b, s.printed)
	return len(b), nil
}

func (s stdio) printed(line []byte) {
	s.p.hooks.Printed(line)
	if output := s.p.m.w.cfg.Output; output != nil {
		output(s.p.m, string(line))
	}
}

// lines splits output into lines and retains the most recent ones.
type lines struct {
	partial []byte
	last    []string
	// panicked is set once the guest has printed a panic or a fatal error.
	panicked bool
}

// Limits on the output retained per process.
const (
	maxLineBytes = 16 << 10
	keptLines    = 40
)

func (l *lines) add(b []byte, each func([]byte)) {
	l.partial = append(l.partial, b...)
	for {
		i := bytes.IndexByte(l.partial, '\n')
		if i < 0 && len(l.partial) > maxLineBytes {
			i = len(l.partial) - 1
		}
		if i < 0 {
			return
		}
		line := l.partial[:i]
		each(line)
		if bytes.HasPrefix(line, []byte("panic: ")) || bytes.HasPrefix(line, []byte("fatal error: ")) {
			l.panicked = true
		}
		if len(l.last) == keptLines {
			l.last = append(l.last[:0], l.last[1:]...)
		}
		l.last = append(l.last, string(line))
		l.partial = append(l.partial[:0], l.partial[i+1:]...)
	}
}

// randomSource provides the random bytes of a process.
type randomSource struct {
	p *Process
	n uint64
}

// Read implements io.Reader; it always fills b.
func (r *randomSource) Read(b []byte) (int, error) {
	r.p.enter()
	var word [8]byte
	for at := 0; at < len(b); at += len(word) {
		binary.LittleEndian.PutUint64(word[:],
			r.p.m.w.cfg.Seed.Uint64(forRandom, link(r.p.m.Index, r.p.m.Incarnation), r.n))
		r.n++
		copy(b[at:], word[:])
	}
	r.p.step(opRandom, uint64(len(b)), 0, 0, b)
	return len(b), nil
}
