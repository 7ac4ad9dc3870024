package jepsen

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// The chances of a client, or of an operation of a careless client: one in so many.
const (
	carelessOneIn = 2  // to treat its connections badly at times
	patientOneIn  = 5  // to wait for any answer
	rudeOneIn     = 10 // operations with a Conduct
	pipelineOneIn = 10 // operations that are sent together with others
	neglectOneIn  = 50 // steps before which the client neglects a stream
)

const (
	// patience is the time-out of a patient client. It is longer than an election, and than a member
	// itself waits for the cluster.
	patience = 10 * time.Second
	// maxUnread is the number of connections that one client may leave unread.
	maxUnread = 2
	// maxBack is how far back a neglected stream begins at most, in events.
	maxBack = 60
	// pipelined is the greatest number of requests that are sent together with another.
	pipelined = 3
)

// careless has the choices of a client about its connections. They are separate from the others, so
// that they do not influence them.
type careless struct {
	rng *rand.Rand // nil: the client is always polite
	// patient clients keep their member, and so their connection, while it has a process.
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

// What careless clients do during any operation, and to the streams that they neglect. Each is done
// as often as it is listed.
var (
	rude = []Conduct{
		InPieces, InPieces, InPieces, ReadsSlowly, ReadsSlowly, ReadsSlowly, Pauses, CutsRequest, CutsRequest, CutsAnswer, CutsAnswer, NeverReads,
	}
	neglects = []Conduct{ReadsSlowly, Pauses, Pauses, Pauses, CutsAnswer, NeverReads, NeverReads, NeverReads}
)

// conduct draws how a client treats its connection during an operation.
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

// neglect makes a stream of everything that happens, so that the member has much to send to a client
// that does not read at once. Whatever its workload, a careless client does this at times. If it never
// reads the stream, it makes another one, and reads that: its events must come all the same.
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

// together returns an operation, at an index, with others that are sent at the same time, before and
// behind it. Mostly there are none.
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
			ops, at = slices.Insert(ops, 0, other), at+1
		default:
			ops = append(ops, other)
		}
	}
	return ops, at
}

// companion draws an operation that disturbs no workload: it changes only a key of this client.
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
	case 4: // an event that there already is, so that it delays the others only if nobody writes
		if s.latest > 0 {
			return Operation{Op: Watch, Key: "/", Recursive: true, WaitIndex: s.latest}
		}
	}
	s.values++
	return Operation{Op: Write, Key: own, Arg: fmt.Sprintf("p%d-%d", s.client.Process, s.values-1)}
}
