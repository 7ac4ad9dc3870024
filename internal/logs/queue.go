package logs

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"time"
)

const (
	// maxQueuedBytes limits the lines that wait for a slow reader.
	maxQueuedBytes = 1 << 20
	// writeTimeout limits how long a caller waits for its line to be written.
	writeTimeout = 10 * time.Millisecond
	// flushTimeout is how long a reader may delay an exit.
	flushTimeout = time.Second
)

// ErrQueueFull means that a line was dropped, because too many earlier lines have not been written yet.
var ErrQueueFull = errors.New("the reader is too slow; dropping lines")

// Queue writes lines to a destination that may block or fail, such as a pipe, a terminal or a file on a full disk.
// Lines that cannot be written or queued are dropped, and a notice with their number takes their place once the
// destination works again. Its methods are safe for concurrent use.
type Queue struct {
	to     io.Writer
	notice func(dropped int) []byte

	mu      sync.Mutex
	lines   []*queuedLine // the first one is being written
	bytes   int           // the total size of lines
	drained chan struct{} // closed when lines becomes empty
	stalled bool          // a Flush has timed out, and no write has returned since

	// These fields belong to the goroutine that runs drain.
	unreported int  // dropped lines for which no notice has been written
	midLine    bool // a write has failed in the middle of a line
}

type queuedLine struct {
	text         []byte
	droppedAfter int   // lines that were dropped while this one was the last in the queue
	err          error // the result of the write
}

// NewQueue returns a queue that writes to the given destination. notice returns the line that reports dropped lines.
func NewQueue(to io.Writer, notice func(dropped int) []byte) *Queue {
	return &Queue{to: to, notice: notice}
}

// Write queues one line. If the queue was empty, it waits briefly for the write, so that a crash loses no lines while
// the reader keeps up. An error means that the line was dropped, but a line can also be dropped after Write has
// returned.
func (q *Queue) Write(text []byte) (int, error) {
	line, drained := q.add(text)
	if line == nil {
		return 0, ErrQueueFull
	}
	if drained != nil && closesWithin(drained, writeTimeout) && line.err != nil {
		return 0, line.err
	}
	return len(text), nil
}

// add appends a line to the queue, or returns nil if it is full. drained is nil unless the queue was empty.
func (q *Queue) add(text []byte) (line *queuedLine, drained <-chan struct{}) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes >= maxQueuedBytes {
		q.lines[len(q.lines)-1].droppedAfter++
		return nil, nil
	}
	line = &queuedLine{text: bytes.Clone(text)}
	q.lines = append(q.lines, line)
	q.bytes += len(text)
	if len(q.lines) > 1 {
		return line, nil
	}
	q.drained = make(chan struct{})
	go q.drain(line)
	return line, q.drained
}

// drain writes the queued lines, of which line is the first, until the queue is empty.
func (q *Queue) drain(line *queuedLine) {
	for ; line != nil; line = q.advance() {
		q.reportDropped()
		line.err = q.write(line.text)
		if line.err != nil {
			q.unreported++
		}
		// Report an overflow immediately, because there may be no next line for a long time.
		if dropped := q.takeDropped(line); dropped > 0 {
			q.unreported += dropped
			q.reportDropped()
		}
	}
}

// takeDropped returns the number of lines that were dropped after line. It stops counting line against the limit, so no
// further lines are dropped after it.
func (q *Queue) takeDropped(line *queuedLine) int {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.bytes -= len(line.text)
	q.stalled = false
	return line.droppedAfter
}

// advance removes the first line, and returns the next one or nil.
func (q *Queue) advance() *queuedLine {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.lines[0] = nil
	q.lines = q.lines[1:]
	if len(q.lines) == 0 {
		close(q.drained)
		return nil
	}
	return q.lines[0]
}

// reportDropped writes the notice if lines have been dropped. If that fails, the next notice includes them.
func (q *Queue) reportDropped() {
	if q.unreported > 0 && q.write(q.notice(q.unreported)) == nil {
		q.unreported = 0
	}
}

// write writes a line to the destination. It first terminates a partially written line.
func (q *Queue) write(text []byte) error {
	if q.midLine {
		text = append([]byte("\n"), text...)
	}
	n, err := q.to.Write(text)
	if n > 0 {
		q.midLine = err != nil && text[n-1] != '\n'
	}
	return err
}

// Flush waits up to a second until the queued lines have been written. Call it before the process exits. After a
// timeout, further calls return immediately until the destination makes progress.
func (q *Queue) Flush() {
	q.mu.Lock()
	drained := q.drained
	shouldWait := len(q.lines) > 0 && !q.stalled
	q.mu.Unlock()
	if shouldWait && !closesWithin(drained, flushTimeout) {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.stalled = len(q.lines) > 0
	}
}

func closesWithin(done <-chan struct{}, timeout time.Duration) bool {
	select {
	case <-done:
		return true
	case <-time.After(timeout):
		return false
	}
}
