package sim

import "holdfast/jepsen"

// MaxMessages bounds the number of messages that a recording keeps. Those beyond it are only
// counted.
const MaxMessages = 1 << 20

// Recording has the events of a run, for package sim/report. To get one, put an empty Recording
// into the Options. It does not change the run. All times are virtual nanoseconds.
type Recording struct {
	// Members has the names of the members' machines, in the order of their indices.
	Members []string
	// Acts has the lines of the timeline, in order.
	Acts []Act
	// Faults has the faults in the order in which they were due, with what they really did.
	Faults []Struck
	// Messages has the messages between members in the order of sending. MessagesLeftOut counts
	// those beyond MaxMessages.
	Messages        []Message
	MessagesLeftOut int
	// History has all operations that the clients reported. Run is the input of the checkers; nil
	// if they did not run.
	History jepsen.History
	Run     *jepsen.Run

	logStatus []logStatus // by member
}

// Act is a line of the timeline.
type Act struct {
	At                int64
	Who, What, Detail string
}

// Struck is a fault and what came of it.
type Struck struct {
	Fault // with the member that it struck, and the time
	// Detail describes what it did, as the timeline has it; empty: it was not possible.
	Detail string
	// Hits has the times at which it took effect. Most faults do at once; a fault that waits for an
	// event does when that occurs. A fault without hits did not count.
	Hits []int64
	// End is when it was undone; 0 if it has no duration, or was not undone.
	End int64
}

// Message is a piece of a stream from one member to another, as it was sent.
type Message struct {
	From, To int // members, by index
	Sent     int64
	Due      int64 // when it would have arrived without faults
	Arrived  int64 // 0: never
	Bytes    int
	Again    bool // it was lost at first and sent again
	// Says is the frame that begins in the message. The zero value means that it continues an
	// earlier frame.
	Says Frame
}

// logStatus is what the host knows about the log of a member from its messages, between two reports
// of the member itself.
type logStatus struct {
	Commit  uint64 // the highest commit index that the member knows
	LastLog uint64 // the last index of its log, according to its own messages
	Term    uint64 // the highest term in its messages
	At      int64  // when it last sent or received any of that
}

// The world calls the methods below during a run. A nil recording keeps nothing.

func (r *Recording) begin(members []*machine) {
	if r == nil {
		return
	}
	*r = Recording{}
	for _, m := range members {
		r.Members = append(r.Members, m.Name)
	}
	r.logStatus = make([]logStatus, len(members))
}

func (r *Recording) act(at int64, who, what, detail string) {
	if r != nil {
		r.Acts = append(r.Acts, Act{at, who, what, detail})
	}
}

// struck records a fault that was due. An empty detail means that it was not possible.
func (r *Recording) struck(f Fault, detail string) {
	if r != nil {
		r.Faults = append(r.Faults, Struck{Fault: f, Detail: detail})
	}
}

// hit records that a fault took effect. It concerns the latest one with this ID.
func (r *Recording) hit(id int, at int64) {
	if s := r.fault(id); s != nil {
		s.Hits = append(s.Hits, at)
	}
}

// mended records that a fault was undone.
func (r *Recording) mended(id int, at int64) {
	if s := r.fault(id); s != nil {
		s.End = at
	}
}

func (r *Recording) fault(id int) *Struck {
	if r == nil {
		return nil
	}
	for i := len(r.Faults) - 1; i >= 0; i-- {
		if r.Faults[i].ID == id {
			return &r.Faults[i]
		}
	}
	return nil
}

func (r *Recording) history(h jepsen.History) {
	if r != nil {
		r.History = h
	}
}

func (r *Recording) evidence(run *jepsen.Run) {
	if r != nil {
		r.Run = run
	}
}

// sent records a message and returns its number, 0 if it is not kept.
func (r *Recording) sent(s *stream, data []byte, m Message) int {
	if r == nil || m.From == m.To || max(m.From, m.To) >= len(r.Members) {
		return 0 // messages of clients are in the history
	}
	m.Says = s.frames.read(&s.back.frames, data)
	r.logStatus[m.From].sent(&m.Says, m.Sent)
	if len(r.Messages) == MaxMessages {
		r.MessagesLeftOut++
		return 0
	}
	r.Messages = append(r.Messages, m)
	return len(r.Messages)
}

func (r *Recording) arrived(number int, at int64) {
	if r == nil || number == 0 {
		return
	}
	m := &r.Messages[number-1]
	m.Arrived = at
	r.logStatus[m.To].received(&m.Says, at)
}

// sent updates the status from a message that the member sent.
func (h *logStatus) sent(f *Frame, at int64) {
	switch f.Kind {
	case FrameAppend: // a leader has the entries that it sends
		h.LastLog, h.Commit = max(h.LastLog, f.Index+f.Entries), max(h.Commit, f.Commit)
	case FrameAppended, FrameVote, FramePreVote:
		h.LastLog = f.Index
	default:
		return
	}
	h.Term, h.At = max(h.Term, f.Term), at
}

// received updates the status from a message that the member received.
func (h *logStatus) received(f *Frame, at int64) {
	if f.Kind == FrameAppend {
		h.Commit, h.At = max(h.Commit, f.Commit), at
	}
}
