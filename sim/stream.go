package sim

import "holdfast/sim/engine"

// stream observes one direction of a connection, for the recording, the probes, and faults that wait for a request. It
// implements engine.Tap.
type stream struct {
	from, to *machine
	back     *stream // the other direction
	frames   frameReader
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
	out := &stream{from: w.machines[dialer.Index], to: w.machines[listener.Index]}
	out.back = &stream{from: out.to, to: out.from, back: out, responses: out.from.mayExit}
	return out, out.back
}

func (s *stream) Sent(data []byte, at, due int64, lost bool) int {
	w := s.to.w
	s.back.leaders = w.counts.Leaders
	s.back.waiting = true
	s.back.resumed = false
	return w.recording.sent(s, data, Message{
		From:          s.from.Index,
		To:            s.to.Index,
		Sent:          at,
		Due:           due,
		Bytes:         len(data),
		Retransmitted: lost,
	})
}

func (s *stream) Arrived(tag int, data []byte, unread bool) {
	w := s.to.w
	w.recording.arrived(tag, w.Now())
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
