package jepsen

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// Inverse probabilities of client misbehavior.
const (
	carelessOneIn = 2  // clients that occasionally misbehave
	patientOneIn  = 5  // clients that use a long timeout
	rudeOneIn     = 10 // operations with a Conduct
	pipelineOneIn = 10 // operations that are pipelined with others
	neglectOneIn  = 50 // steps that are preceded by a neglected stream
)

const (
	// patience is the timeout of a patient client. It exceeds both the duration of an election and the member's own
	// request timeout.
	patience = 10 * time.Second
	// maxUnread is the maximum number of connections that a client leaves unread.
	maxUnread = 2
	// maxBack is the maximum number of past events that a neglected stream requests.
	maxBack = 60
	// pipelined is the maximum number of extra requests in a pipeline.
	pipelined = 3
)

// careless decides how a client misbehaves. It has its own random source, so that it does not affect the workload's
// choices.
type careless struct {
	rng *rand.Rand // nil if the client never misbehaves
	// patient reports whether the client uses a long timeout and stays with its member as long as that member is
	// running.
	patient bool
	unread  int
}

func newCareless(env *Env, process int) careless {
	if env.Careless == nil {
		return careless{}
	}
	c := careless{rng: rand.New(rand.NewPCG(^env.Seed, uint64(process)))}
	c.patient = c.oneIn(patientOneIn)
	if !c.oneIn(carelessOneIn) {
		c.rng = nil
	}
	return c
}

func (c *careless) oneIn(n int) bool { return c.rng.IntN(n) == 0 }

// Conducts for ordinary operations and for neglected streams. Repeating an entry increases its weight.
var (
	rude = []Conduct{
		InPieces, InPieces, InPieces, ReadsSlowly, ReadsSlowly, ReadsSlowly, Pauses, CutsRequest, CutsRequest,
		CutsAnswer, CutsAnswer, NeverReads,
	}
	neglects = []Conduct{ReadsSlowly, Pauses, Pauses, Pauses, CutsAnswer, NeverReads, NeverReads, NeverReads}
)

func (c *careless) conduct() Conduct {
	if c.rng == nil || !c.oneIn(rudeOneIn) {
		return ""
	}
	return c.among(rude)
}

func (c *careless) among(list []Conduct) Conduct {
	how := list[c.rng.IntN(len(list))]
	if how == NeverReads && c.unread == maxUnread {
		return Pauses
	}
	return how
}

// neglect occasionally opens a stream of all events and reads it slowly or not at all, so that output backs up in the
// member. If the stream is never read, the client opens a second stream, which must still receive its events.
func (s *session) neglect() {
	c := &s.careless
	if s.latest == 0 || c.rng == nil || !c.oneIn(neglectOneIn) {
		return
	}
	o := Operation{Op: Stream, Key: "/", Recursive: true, Conduct: c.among(neglects)}
	if c.oneIn(2) {
		o.WaitIndex = s.latest - min(c.rng.Uint64N(maxBack), s.latest-1)
	}
	if !s.skipsNext() {
		s.send([]Operation{o})
	}
	if o.Conduct == NeverReads && !s.skipsNext() {
		s.send([]Operation{{Op: Stream, Key: "/", Recursive: true}})
	}
}

// together returns a pipeline that contains o at index at. Usually, o is the only operation.
func (s *session) together(o Operation) (ops []Operation, at int) {
	ops = []Operation{o}
	if s.careless.rng == nil || o.Op == Stream || !s.careless.oneIn(pipelineOneIn) {
		return ops, 0
	}
	for range 1 + s.careless.rng.IntN(pipelined) {
		other := s.companion(o.Key)
		switch {
		case s.skipsNext():
		case s.careless.oneIn(2):
			ops = slices.Insert(ops, 0, other)
			at++
		default:
			ops = append(ops, other)
		}
	}
	return ops, at
}

// companion returns a random operation to add to a pipeline. It modifies only the client's private key, so it does not
// interfere with workloads.
func (s *session) companion(key string) Operation {
	own := fmt.Sprintf("/pipeline/p%d", s.client.Process)
	switch s.careless.rng.IntN(8) {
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
