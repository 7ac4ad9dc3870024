package jepsen

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"sync"
	"time"
)

// Conduct is how a client treats its connection during an operation. A polite client, whose Conduct
// is empty, sends its request at once and reads the answer as it arrives.
type Conduct string

// What clients do that are not polite.
const (
	// InPieces sends the request in several segments, with pauses between them.
	InPieces Conduct = "in-pieces"
	// ReadsSlowly reads the answer in small pieces, with pauses between them.
	ReadsSlowly Conduct = "reads-slowly"
	// Pauses stops reading somewhere in the answer, for up to maxPause, and then goes on.
	Pauses Conduct = "pauses"
	// NeverReads sends the request, and leaves the connection open without reading it (see Unread).
	NeverReads Conduct = "never-reads"
	// CutsRequest closes the connection before the whole request was sent. So the operation has
	// certainly failed.
	CutsRequest Conduct = "cuts-request"
	// CutsAnswer closes the connection when it has read a part of the answer, or nothing.
	CutsAnswer Conduct = "cuts-answer"
	// HoldsLastByte sends the last byte of the request only after something else has happened.
	HoldsLastByte Conduct = "holds-last-byte"
)

// GivesUp reports whether the client does without the answer, or a part of it. Then the member
// cannot be blamed if there is none.
func (k Conduct) GivesUp() bool { return k == NeverReads || k == CutsRequest || k == CutsAnswer }

// Unread keeps the connections that clients never read, until Close. So members have to live with
// them even after the workload has ended.
type Unread struct {
	mu    sync.Mutex
	conns []net.Conn
}

func (u *Unread) keep(c net.Conn) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.conns = append(u.conns, c)
}

// Close closes the connections.
func (u *Unread) Close() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, c := range u.conns {
		_ = c.Close() // nobody waits for the answer
	}
	u.conns = nil
}

const (
	// maxPause is the longest pause of a client that Pauses.
	maxPause = 3 * time.Second
	// longPause is the longest pause in a request. Most are as short as shortPause. It is longer than
	// a stopping member waits for the rest of a request.
	longPause  = 1500 * time.Millisecond
	shortPause = 5 * time.Millisecond
	// slowPause is the longest pause of a client that ReadsSlowly.
	slowPause = 100 * time.Millisecond
	// keptWaiting is a pause after which a member may have closed the connection. The simulator draws no shorter
	// httpd.DefaultWriteTimeout than two seconds.
	keptWaiting = 1900 * time.Millisecond
	// keptSending is the same for the time in which a client sends requests. A member waits for at least a second.
	keptSending = 900 * time.Millisecond
	// afterPause is how long an operation lasts after a pause at least. What the member has held back
	// arrives within this time.
	afterPause = time.Second
)

// Errors of operations that the client gave up itself.
var (
	errHungUp     = errors.New("the client has hung up")
	errNeverReads = errors.New("the client does not read the answer")
)

// reading limits how a client reads an answer. The zero value does not.
type reading struct {
	free    int // bytes to read before the next pause, or before the client hangs up
	pauses  int
	piece   int           // bytes between two pauses
	pause   time.Duration // the longest one
	hangsUp bool
}

func (r *reading) limited() bool { return r.pauses > 0 || r.hangsUp }

// reading draws the details of a Conduct.
func (k Conduct) reading(rng *rand.Rand) reading {
	switch k {
	case ReadsSlowly:
		return reading{free: rng.IntN(300), pauses: 2 + rng.IntN(9), piece: 1 + rng.IntN(400), pause: slowPause}
	case Pauses:
		return reading{free: someBytes(rng), pauses: 1, pause: maxPause}
	case CutsAnswer:
		return reading{free: rng.IntN(2) * someBytes(rng), hangsUp: true}
	}
	return reading{}
}

// someBytes draws a length. Heads have a few hundred bytes, streams and listings thousands.
func someBytes(rng *rand.Rand) int { return rng.IntN(16 << rng.IntN(9)) }

// send sends requests and returns how many bytes of them.
func (l *link) send(requests []byte, k Conduct, rng *rand.Rand, beforeLastByte func() bool) (sent int, err error) {
	switch k {
	case HoldsLastByte:
		if sent, err = l.conn.Write(requests[:len(requests)-1]); err != nil || !beforeLastByte() || l.pause(0) != nil {
			return sent, cmp.Or(err, errHungUp)
		}
		n, err := l.conn.Write(requests[sent:])
		return sent + n, err
	case CutsRequest:
		sent, err = l.conn.Write(requests[:rng.IntN(len(requests))])
		return sent, cmp.Or(err, l.pauseInRequest(rng), errHungUp)
	case InPieces:
		began := time.Now()
		defer func() { l.keptWaiting = time.Since(began) >= keptSending }()
		for sent < len(requests) {
			n, err := l.conn.Write(requests[sent : sent+1+rng.IntN(len(requests)-sent)])
			if sent += n; err != nil {
				return sent, err
			}
			if err := l.pauseInRequest(rng); err != nil && sent < len(requests) {
				return sent, err
			}
		}
		return sent, nil
	}
	return l.conn.Write(requests)
}

func (l *link) pauseInRequest(rng *rand.Rand) error {
	longest := shortPause
	if rng.IntN(16) == 0 {
		longest = longPause
	}
	return l.pause(time.Duration(rng.Int64N(int64(longest))))
}

// nextPiece is called when a client that does not read at once has read a piece.
func (l *link) nextPiece() error {
	r := &l.reading
	if r.pauses == 0 {
		return errHungUp
	}
	r.pauses--
	r.free = r.piece
	pause := time.Duration(l.rng.Int64N(int64(r.pause)))
	l.keptWaiting = l.keptWaiting || pause >= keptWaiting
	return l.pause(pause)
}

// pause waits. The operation lasts longer by this time: a client is patient with a member that waits
// for it. If the context ends the client hangs up.
func (l *link) pause(d time.Duration) error {
	if !sleep(l.ctx, d) {
		return errHungUp
	}
	l.resumed = time.Now()
	if l.until.IsZero() {
		return nil
	}
	if l.until = l.until.Add(d); l.until.Sub(l.resumed) < afterPause {
		l.until = l.resumed.Add(afterPause)
	}
	err := l.conn.SetDeadline(l.until)
	if l.ctx.Err() != nil { // setDeadline's own function may have run before
		err = errHungUp
	}
	return err
}

// sleep waits. It returns false if the context ends before.
func sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}
