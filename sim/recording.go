package sim

import (
	"holdfast/jepsen"
	"holdfast/sim/fault"
)

// MaxMessages limits the number of messages that a recording keeps. Further messages are only counted.
const MaxMessages = 1 << 20

// Recording collects the events of a run for package sim/report. To record a run, set Options.Recording to an empty
// Recording. Recording does not affect the run. All times are virtual nanoseconds.
type Recording struct {
	// Members holds the machine names, indexed by member.
	Members []string
	// Events holds the timeline's events in order.
	Events []TimelineEvent
	// Faults holds the faults and their effects in injection order.
	Faults []InjectedFault
	// Messages holds the messages between members in send order. MessagesOmitted counts the messages that were not
	// recorded because of MaxMessages.
	Messages        []Message
	MessagesOmitted int
	// LogWrites holds the writes to the members' Raft logs, ordered by time.
	LogWrites []LogWrite
	// History holds all operations reported by the clients. Run is the checkers' input, or nil if they did not run.
	History jepsen.History
	Run     *jepsen.Run

	logStatus []logStatus // indexed by member
}

// TimelineEvent is a line of the timeline.
type TimelineEvent struct {
	At                int64
	Who, What, Detail string
}

// InjectedFault describes an injected fault and its effect.
type InjectedFault struct {
	fault.Fault
	// Member is the name of the affected machine.
	Member string
	// Effect is a sentence that describes the fault.
	Effect string
	// At and End are the times at which the fault was injected and healed.
	At, End int64
}

// LogWrite records that a member began to store the entries First to Last, inclusive, of a term.
type LogWrite struct {
	Member            string
	At                int64
	First, Last, Term uint64
}

// Message is a segment of a stream between two members.
type Message struct {
	From, To      int // member indexes
	Sent          int64
	Due           int64 // arrival time in the absence of faults
	Arrived       int64 // 0 if the message never arrived
	Bytes         int
	Retransmitted bool // the message was lost and retransmitted
	// Frame is the first frame that starts in the message. The zero value means that the message continues an earlier
	// frame.
	Frame Frame
}

// logStatus is the state of a member's log as inferred from its messages.
type logStatus struct {
	Commit  uint64 // highest commit index seen by the member
	LastLog uint64 // last log index, according to the member's own messages
	Term    uint64 // highest term in the member's messages
	At      int64  // time of the last update
}

// begin resets the recording at the start of a run. Like the methods below, it is a no-op if r is nil.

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

func (r *Recording) addEvent(at int64, who, what, detail string) {
	if r != nil {
		r.Events = append(r.Events, TimelineEvent{At: at, Who: who, What: what, Detail: detail})
	}
}

func (r *Recording) addLogWrite(w LogWrite) {
	if r != nil {
		r.LogWrites = append(r.LogWrites, w)
	}
}

// injected records a fault and returns its index.
func (r *Recording) injected(f *injection, effect string, at int64) int {
	if r == nil {
		return 0
	}
	r.Faults = append(r.Faults, InjectedFault{Fault: f.Fault, Member: f.target.Name, Effect: effect, At: at, End: f.ends})
	return len(r.Faults) - 1
}

// healed records the time at which the fault with the given index was healed.
func (r *Recording) healed(index int, at int64) {
	if r != nil {
		r.Faults[index].End = at
	}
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

// sent records a message and returns its 1-based number, or 0 if it is not kept.
func (r *Recording) sent(s *stream, data []byte, m Message) int {
	if r == nil || m.From == m.To || max(m.From, m.To) >= len(r.Members) {
		return 0 // only traffic between members is recorded
	}
	m.Frame = s.frames.read(&s.back.frames, data)
	r.logStatus[m.From].sent(&m.Frame, m.Sent)
	if len(r.Messages) == MaxMessages {
		r.MessagesOmitted++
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
	r.logStatus[m.To].received(&m.Frame, at)
}

// sent updates the status from a message that the member sent.
func (h *logStatus) sent(f *Frame, at int64) {
	switch f.Kind {
	case FrameAppend: // a leader's log contains every entry that it sends
		h.LastLog = max(h.LastLog, f.Index+f.Entries)
		h.Commit = max(h.Commit, f.Commit)
	case FrameAppended, FrameVote, FramePreVote:
		h.LastLog = f.Index
	default:
		return
	}
	h.Term = max(h.Term, f.Term)
	h.At = at
}

// received updates the status from a message that the member received.
func (h *logStatus) received(f *Frame, at int64) {
	if f.Kind == FrameAppend {
		h.Commit = max(h.Commit, f.Commit)
		h.At = at
	}
}
