package sim

import "holdfast/jepsen"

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
	Fault // with the actual target and time
	// Detail is the fault's description in the timeline. It is empty if the fault was not applicable.
	Detail string
	// Hits holds the times at which the fault took effect. Most faults take effect immediately, but some wait for a
	// trigger. A fault without hits is not counted.
	Hits []int64
	// End is when the fault was healed, or 0 if it has no duration or was never healed.
	End int64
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

// recordInjection records an attempt to inject a fault. An empty detail means that the fault was not applicable.
func (r *Recording) recordInjection(f Fault, detail string) {
	if r != nil {
		r.Faults = append(r.Faults, InjectedFault{Fault: f, Detail: detail})
	}
}

// hit records that the most recent fault with the given ID took effect.
func (r *Recording) hit(id int, at int64) {
	if s := r.fault(id); s != nil {
		s.Hits = append(s.Hits, at)
	}
}

// healed records the time at which a fault was healed.
func (r *Recording) healed(id int, at int64) {
	if s := r.fault(id); s != nil {
		s.End = at
	}
}

func (r *Recording) fault(id int) *InjectedFault {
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
