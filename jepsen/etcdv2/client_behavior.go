package etcdv2

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"holdfast/jepsen"
)

const (
	// maxPause is the maximum pause with the Pauses behavior.
	maxPause = 3 * time.Second
	// longPause is the maximum pause within a request; most pauses are below shortPause. It exceeds the time that a
	// member waits for the rest of a request during shutdown.
	longPause  = 1500 * time.Millisecond
	shortPause = 5 * time.Millisecond
	// slowPause is the maximum pause with the ReadsSlowly behavior.
	slowPause = 100 * time.Millisecond
	// readStallLimit is the read pause after which a member may close the connection. The simulator never sets
	// httpd.DefaultWriteTimeout below two seconds.
	readStallLimit = 1900 * time.Millisecond
	// sendStallLimit is the time spent sending a request after which a member may close the connection. Members wait for
	// at least one second.
	sendStallLimit = 900 * time.Millisecond
	// afterPause is the minimum time that an operation continues after a pause, so that buffered data can arrive.
	afterPause = time.Second
)

// Errors for operations that the client abandoned.
var (
	errHungUp     = errors.New("the client has hung up")
	errNeverReads = errors.New("the client does not read the response")
)

// reading throttles how a client reads a response. The zero value imposes no limits.
type reading struct {
	free    int // bytes to read before the next pause or disconnect
	pauses  int
	piece   int           // bytes between two pauses
	pause   time.Duration // maximum length of a pause
	hangsUp bool
}

func (r *reading) limited() bool { return r.pauses > 0 || r.hangsUp }

// drawReading returns random read parameters for the behavior.
func drawReading(k jepsen.Behavior, rng *rand.Rand) reading {
	switch k {
	case jepsen.ReadsSlowly:
		return reading{free: rng.IntN(300), pauses: 2 + rng.IntN(9), piece: 1 + rng.IntN(400), pause: slowPause}
	case jepsen.Pauses:
		return reading{free: someBytes(rng), pauses: 1, pause: maxPause}
	case jepsen.AbandonsResponse:
		return reading{free: rng.IntN(2) * someBytes(rng), hangsUp: true}
	}
	return reading{}
}

// someBytes returns a random byte count below 4096, biased toward small values so that it often falls within the
// response headers.
func someBytes(rng *rand.Rand) int { return rng.IntN(16 << rng.IntN(9)) }

// send writes the requests according to the behavior k and returns the number of bytes written.
func (l *clientConn) send(requests []byte, k jepsen.Behavior, rng *rand.Rand, beforeLastByte func() bool) (sent int, err error) {
	switch k {
	case jepsen.DelaysLastByte:
		sent, err = l.conn.Write(requests[:len(requests)-1])
		if err != nil || !beforeLastByte() || l.pause(0) != nil {
			return sent, cmp.Or(err, errHungUp)
		}
		n, err := l.conn.Write(requests[sent:])
		return sent + n, err
	case jepsen.TruncatesRequest:
		sent, err = l.conn.Write(requests[:rng.IntN(len(requests))])
		return sent, cmp.Or(err, l.pauseInRequest(rng), errHungUp)
	case jepsen.SendsInPieces:
		began := time.Now()
		defer func() { l.stalled = time.Since(began) >= sendStallLimit }()
		for sent < len(requests) {
			n, err := l.conn.Write(requests[sent : sent+1+rng.IntN(len(requests)-sent)])
			sent += n
			if err != nil {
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

func (l *clientConn) pauseInRequest(rng *rand.Rand) error {
	longest := shortPause
	if rng.IntN(16) == 0 {
		longest = longPause
	}
	return l.pause(time.Duration(rng.Int64N(int64(longest))))
}

// nextPiece pauses or disconnects after a throttled client has read its allowance.
func (l *clientConn) nextPiece() error {
	r := &l.reading
	if r.pauses == 0 {
		return errHungUp
	}
	r.pauses--
	r.free = r.piece
	pause := time.Duration(l.rng.Int64N(int64(r.pause)))
	l.stalled = l.stalled || pause >= readStallLimit
	return l.pause(pause)
}

// pause sleeps for d and extends the operation's deadline accordingly. It returns errHungUp if the context is done.
func (l *clientConn) pause(d time.Duration) error {
	if !sleep(l.ctx, d) {
		return errHungUp
	}
	l.resumed = time.Now()
	if l.until.IsZero() {
		return nil
	}
	l.until = l.until.Add(d)
	if l.until.Sub(l.resumed) < afterPause {
		l.until = l.resumed.Add(afterPause)
	}
	err := l.conn.SetDeadline(l.until)
	if l.ctx.Err() != nil { // the deadline set on cancellation may just have been overwritten
		err = errHungUp
	}
	return err
}

// sleep waits for d. It returns false if ctx is done.
func sleep(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}
