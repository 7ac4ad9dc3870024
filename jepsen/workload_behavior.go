package jepsen

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// Inverse probabilities of client misbehavior.
const (
	misbehavingOneIn  = 2  // clients that occasionally misbehave
	patientOneIn      = 5  // clients that use a long timeout
	behaviorOneIn     = 10 // operations with a Behavior
	pipelineOneIn     = 10 // operations that are pipelined with others
	unreadStreamOneIn = 50 // steps that are preceded by an unread stream
)

const (
	// patientTimeout is the timeout of a patient client. It exceeds both the duration of an election and the member's own
	// request timeout.
	patientTimeout = 10 * time.Second
	// maxUnread is the maximum number of connections that a client leaves unread.
	maxUnread = 2
	// maxPastEvents is the maximum number of past events that an unread stream requests.
	maxPastEvents = 60
	// maxPipelined is the maximum number of extra requests in a pipeline.
	maxPipelined = 3
)

// misbehavior decides how a client misbehaves. It has its own random source, so that it does not affect the workload's
// choices.
type misbehavior struct {
	rng *rand.Rand // nil if the client never misbehaves
	// patient reports whether the client uses a long timeout and stays with its member as long as that member is
	// running.
	patient bool
	unread  int
}

func newMisbehavior(env *Env, process int) misbehavior {
	if env.Unread == nil {
		return misbehavior{}
	}
	c := misbehavior{rng: rand.New(rand.NewPCG(^env.Seed, uint64(process)))}
	c.patient = c.oneIn(patientOneIn)
	if !c.oneIn(misbehavingOneIn) {
		c.rng = nil
	}
	return c
}

func (c *misbehavior) oneIn(n int) bool { return c.rng.IntN(n) == 0 }

// Behaviors for ordinary operations and for unread streams. Repeating an entry increases its weight.
var (
	misbehaves = []Behavior{
		SendsInPieces, SendsInPieces, SendsInPieces, ReadsSlowly, ReadsSlowly, ReadsSlowly, Pauses, TruncatesRequest, TruncatesRequest,
		AbandonsResponse, AbandonsResponse, NeverReads,
	}
	opensUnreadStream = []Behavior{ReadsSlowly, Pauses, Pauses, Pauses, AbandonsResponse, NeverReads, NeverReads, NeverReads}
)

func (c *misbehavior) drawBehavior() Behavior {
	if c.rng == nil || !c.oneIn(behaviorOneIn) {
		return ""
	}
	return c.among(misbehaves)
}

func (c *misbehavior) among(list []Behavior) Behavior {
	how := list[c.rng.IntN(len(list))]
	if how == NeverReads && c.unread == maxUnread {
		return Pauses
	}
	return how
}

// openUnreadStream occasionally opens a stream of all events and reads it slowly or not at all, so that output backs up
// in the member. If the stream is never read, the client opens a second stream, which must still receive its events.
func (s *session) openUnreadStream() {
	c := &s.misbehavior
	if s.latest == 0 || c.rng == nil || !c.oneIn(unreadStreamOneIn) {
		return
	}
	o := Operation{Op: Stream, Key: "/", Recursive: true, Behavior: c.among(opensUnreadStream)}
	if c.oneIn(2) {
		o.WaitIndex = s.latest - min(c.rng.Uint64N(maxPastEvents), s.latest-1)
	}
	if !s.skipsNext() {
		s.send([]Operation{o})
	}
	if o.Behavior == NeverReads && !s.skipsNext() {
		s.send([]Operation{{Op: Stream, Key: "/", Recursive: true}})
	}
}

// drawPipeline returns a pipeline that contains o at index at. Usually, o is the only operation.
func (s *session) drawPipeline(o Operation) (ops []Operation, at int) {
	ops = []Operation{o}
	if s.misbehavior.rng == nil || o.Op == Stream || !s.misbehavior.oneIn(pipelineOneIn) {
		return ops, 0
	}
	for range 1 + s.misbehavior.rng.IntN(maxPipelined) {
		other := s.drawPipelinedOperation(o.Key)
		switch {
		case s.skipsNext():
		case s.misbehavior.oneIn(2):
			ops = slices.Insert(ops, 0, other)
			at++
		default:
			ops = append(ops, other)
		}
	}
	return ops, at
}

// drawPipelinedOperation returns a random operation to add to a pipeline. It modifies only the client's private key, so
// it does not interfere with workloads.
func (s *session) drawPipelinedOperation(key string) Operation {
	own := fmt.Sprintf("/pipeline/p%d", s.client.Process)
	switch s.misbehavior.rng.IntN(8) {
	case 0:
		return Operation{Op: Read, Key: key}
	case 1:
		return Operation{Op: LocalRead, Key: key}
	case 2:
		return Operation{Op: Read, Key: own}
	case 3:
		return Operation{Op: Delete, Key: own}
	case 4: // watch a past event, so that the pipeline rarely blocks
		if s.latest > 0 {
			return Operation{Op: Watch, Key: "/", Recursive: true, WaitIndex: s.latest}
		}
	}
	s.values++
	return Operation{Op: Write, Key: own, Arg: fmt.Sprintf("p%d-%d", s.client.Process, s.values-1)}
}
