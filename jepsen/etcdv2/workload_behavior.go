package etcdv2

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"holdfast/jepsen"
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

func newMisbehavior(env *jepsen.Env, process int) misbehavior {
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
	misbehaves = []jepsen.Behavior{
		jepsen.SendsInPieces, jepsen.SendsInPieces, jepsen.SendsInPieces, jepsen.ReadsSlowly, jepsen.ReadsSlowly, jepsen.ReadsSlowly,
		jepsen.Pauses, jepsen.TruncatesRequest, jepsen.TruncatesRequest,
		jepsen.AbandonsResponse, jepsen.AbandonsResponse, jepsen.NeverReads,
	}
	opensUnreadStream = []jepsen.Behavior{
		jepsen.ReadsSlowly, jepsen.Pauses, jepsen.Pauses, jepsen.Pauses,
		jepsen.AbandonsResponse, jepsen.NeverReads, jepsen.NeverReads, jepsen.NeverReads,
	}
)

func (c *misbehavior) drawBehavior() jepsen.Behavior {
	if c.rng == nil || !c.oneIn(behaviorOneIn) {
		return ""
	}
	return c.among(misbehaves)
}

func (c *misbehavior) among(list []jepsen.Behavior) jepsen.Behavior {
	how := list[c.rng.IntN(len(list))]
	if how == jepsen.NeverReads && c.unread == maxUnread {
		return jepsen.Pauses
	}
	return how
}

// openUnreadStream occasionally opens a stream of all events and reads it slowly or not at all, so that output backs up
// in the member. If the stream is never read, the client opens a second stream, which must still receive its events.
func (s *Session) openUnreadStream() {
	c := &s.misbehavior
	if s.latest == 0 || c.rng == nil || !c.oneIn(unreadStreamOneIn) {
		return
	}
	how := c.among(opensUnreadStream)
	s.streamAll(how)
	if how == jepsen.NeverReads && !s.SkipsNext() {
		s.send([]jepsen.Operation{{Op: jepsen.Stream, Key: "/", WatchOptions: jepsen.WatchOptions{Recursive: true}}})
	}
}

// streamAll reads a stream of all events for a client that misbehaves. Half of the streams begin with past events.
func (s *Session) streamAll(how jepsen.Behavior) {
	c := &s.misbehavior
	o := jepsen.Operation{
		Op:           jepsen.Stream,
		Key:          "/",
		WatchOptions: jepsen.WatchOptions{Recursive: true},
		Delivery:     jepsen.Delivery{Behavior: how},
	}
	if s.latest > 0 && c.oneIn(2) {
		o.WaitIndex = s.latest - min(c.rng.Uint64N(maxPastEvents), s.latest-1)
	}
	if !s.SkipsNext() {
		s.send([]jepsen.Operation{o})
	}
}

// drawPipeline returns a pipeline that contains o at index at. Usually, o is the only operation.
func (s *Session) drawPipeline(o jepsen.Operation) (ops []jepsen.Operation, at int) {
	ops = []jepsen.Operation{o}
	if s.misbehavior.rng == nil || o.Op == jepsen.Stream || !s.misbehavior.oneIn(pipelineOneIn) {
		return ops, 0
	}
	key := o.Key
	if o.Op == jepsen.Manage { // its Key is a method and a URI
		key = s.root
	}
	for range 1 + s.misbehavior.rng.IntN(maxPipelined) {
		other := s.drawPipelinedOperation(key)
		switch {
		case s.SkipsNext():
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
func (s *Session) drawPipelinedOperation(key string) jepsen.Operation {
	own := fmt.Sprintf("/pipeline/p%d", s.client.Process)
	switch s.misbehavior.rng.IntN(8) {
	case 0:
		return jepsen.Operation{Op: jepsen.Read, Key: key}
	case 1:
		return jepsen.Operation{Op: jepsen.LocalRead, Key: key}
	case 2:
		return jepsen.Operation{Op: jepsen.Read, Key: own}
	case 3:
		return jepsen.Operation{Op: jepsen.Delete, Key: own}
	case 4: // watch a past event, so that the pipeline rarely blocks
		if s.latest > 0 {
			return jepsen.Operation{
				Op:           jepsen.Watch,
				Key:          "/",
				WatchOptions: jepsen.WatchOptions{Recursive: true, WaitIndex: s.latest},
			}
		}
	}
	return jepsen.Operation{Op: jepsen.Write, Key: own, Arg: s.shortValue()}
}
