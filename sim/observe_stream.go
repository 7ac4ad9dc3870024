package sim

import (
	"bytes"

	"holdfast/sim/engine"
	"holdfast/transport"
)

// stream observes one direction of a connection, for the recording, the probes, the checks, and faults that wait for a
// request. It also corrupts data. It implements engine.Tap.
type stream struct {
	from, to *machine
	back     *stream // the other direction
	frames   frameReader
	calls    callReader
	// begun is set once data has been sent in either direction. corruptible is set if that data showed a peer connection
	// other than a gossip stream, which has no checksum.
	begun, corruptible bool
	// The following fields are used only for responses to a client.
	responses bool
	leaders   int   // Counts.Leaders when the client last sent data
	waiting   bool  // no response data has arrived since the client last sent data
	since     int64 // when the oldest unread data arrived
	resumed   bool  // the client read after a long pause and has sent nothing since
}

// longUnread is how long a response must remain unread to count as a pause.
const longUnread = 1_000_000_000

func (w *world) tap(dialer, listener *engine.Machine) (engine.Tap, engine.Tap) {
	if w.location != nil && listener == &w.location.relay.Machine {
		return nil, nil
	}
	out := &stream{from: w.machines[dialer.Index], to: w.machines[listener.Index]}
	out.back = &stream{from: out.to, to: out.from, back: out, responses: out.from.mayExit}
	return out, out.back
}

func (s *stream) Sent(data []byte, at, due int64, lost bool) int {
	w := s.to.w
	s.back.leaders = w.counts.Leaders
	s.back.waiting = true
	s.back.resumed = false
	if !s.from.mayExit && !s.to.mayExit {
		s.calls.sent(s.from.proc, &s.back.calls, data)
	}
	defer s.corrupt(data) // the recording decodes what was sent
	return w.recording.sent(s, data, Message{
		From:          s.from.Index,
		To:            s.to.Index,
		Sent:          at,
		Due:           due,
		Bytes:         len(data),
		Retransmitted: lost,
	})
}

// corrupt may flip a bit of a segment, if either end of the connection has that fault.
func (s *stream) corrupt(data []byte) {
	if !s.begun {
		rest, isPeer := bytes.CutPrefix(data, []byte(preambleMagic))
		s.begun = true
		s.corruptible = isPeer && len(rest) > 0 && transport.Proto(rest[0]) != transport.ProtoGossip
		s.back.begun = true
		s.back.corruptible = s.corruptible
	}
	perMille := max(s.from.cond.corruptPerMille, s.to.cond.corruptPerMille)
	if perMille == 0 || !s.corruptible || len(data) == 0 {
		return
	}
	w := s.from.w
	s.from.corruptionDraws++
	draw := w.draws.at(forCorruption, uint64(s.from.Index), s.from.corruptionDraws)
	if int64(draw%1000) < perMille {
		bit := draw / 1000 % uint64(8*len(data))
		data[bit/8] ^= 1 << (bit % 8)
		w.reached(probeCorrupted)
	}
}

func (s *stream) Arrived(tag int, data []byte, unread bool) {
	w := s.to.w
	w.recording.arrived(tag, w.Now())
	s.calls.arrived(len(data))
	if s.responses && s.waiting && s.leaders > 0 && s.leaders != w.counts.Leaders {
		w.reached(probeOtherLeader)
	}
	if s.responses && s.resumed {
		w.reached(probeResumedRead)
	}
	s.waiting = false
	s.resumed = false
	if !unread {
		s.since = w.Now()
	}
	if s.from.mayExit {
		s.to.receivedFromClient(data)
	}
}

func (s *stream) Read(at int64) { s.resumed = s.resumed || at-s.since >= longUnread }

func (s *stream) Blocked() {
	if s.responses {
		s.to.w.reached(probeFullWindow)
	}
}
