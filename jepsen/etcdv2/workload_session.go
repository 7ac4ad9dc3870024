package etcdv2

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/access"
	"holdfast/jepsen/internal/values"
)

// Inverse probabilities that a client switches to another member.
const (
	moveOneIn     = 60 // checked before each step
	moveAwayOneIn = 8  // checked after each operation without a response
)

// Inverse probabilities that a client follows a write with a local read or a snapshot save.
const (
	auxiliaryOneIn = 8
	saveOneIn      = 24
)

// Inverse probabilities that a client saves its first snapshot, or restores its last one, before a step. They apply
// only with Env.Restores.
const (
	archiveOneIn = 8
	restoreOneIn = 40
)

// fastFailureThreshold is the latency below which a failed request suggests that the member is down, so the client
// switches members. After a slower failure the client may stay, in order to observe a deposed leader.
const fastFailureThreshold = 20 * time.Millisecond

// Session is the state of one workload client. It paces the client's steps and sends management requests, such as
// restores, between them. The clients of v3 workloads run in sessions too.
type Session struct {
	ctx           context.Context // a session is one run
	env           *jepsen.Env
	root          string // the workload's directory
	names         []string
	index         int // position among the workload's clients
	client        *Client
	rng           *rand.Rand
	auxiliaryRand *rand.Rand // random source for auxiliary requests; separate so that it does not affect rng
	misbehavior   misbehavior
	left          int // remaining steps, or negative for no limit
	values        int // number of values generated so far
	began         int // number of operations started so far
	aimedSteps    int // remaining steps, including the current one, that are aimed at the endpoint; see Env.Aim
	// latest is the highest store index in any response.
	latest  uint64
	backups backups
	mix     mix
	// tokens is shared by the clients of one workload.
	tokens *access.Pool
}

func newSession(ctx context.Context, w *Workload, env *jepsen.Env, index int) *Session {
	process := env.Process + index
	s := &Session{
		ctx: ctx, env: env, root: w.root(), names: w.names(env.Keys), index: index, left: -1,
		rng: rand.New(rand.NewPCG(env.Seed, uint64(process))), auxiliaryRand: rand.New(rand.NewPCG(env.Seed, ^uint64(process))),
		misbehavior: newMisbehavior(env, process),
		client: &Client{
			Process:       process,
			Dial:          env.Dial,
			Now:           env.Now,
			Timeout:       env.Timeout,
			WatchTimeout:  env.WatchTimeout,
			RecordCluster: env.RecordCluster,
		},
	}
	s.client.KeepArchive = env.Restores
	s.client.Backups = fmt.Sprintf("%s/p%d", env.Backups, process)
	if env.Users {
		s.client.User = jepsen.Worker
		s.client.Manager = jepsen.Root
	}
	s.client.Rand = s.misbehavior.rng
	s.client.Unread = env.Unread
	if s.misbehavior.patient {
		s.client.Timeout = patientTimeout
	}
	if env.Swarm {
		s.mix = drawMix(env.Seed, w.Name)
	}
	if env.Operations > 0 {
		s.left = env.Operations
	}
	s.move()
	return s
}

// Context returns the context that ends the session.
func (s *Session) Context() context.Context { return s.ctx }

// Env returns the settings of the session's workload.
func (s *Session) Env() *jepsen.Env { return s.env }

// Index returns the session's position among the workload's clients.
func (s *Session) Index() int { return s.index }

// Client returns the session's client.
func (s *Session) Client() *Client { return s.client }

// Rand returns the source of the session's random choices.
func (s *Session) Rand() *rand.Rand { return s.rng }

// Next waits until the next step is due. It returns false if the session should stop.
func (s *Session) Next() bool {
	if s.env.Recorder.Err() != nil || s.left == 0 {
		return false
	}
	s.left--
	if s.oneIn(moveOneIn) && !s.misbehavior.patient {
		s.move()
	}
	s.openUnreadStream()
	s.restore()
	s.monitor()
	s.useBackups()
	s.aimedSteps = max(s.aimedSteps-1, 0)
	if s.Aimed() {
		return s.sleep(maxAimedPause >> s.rng.IntN(8))
	}
	return s.pause()
}

// Bounds on the steps that follow the receipt of an endpoint from Env.Aim.
const (
	maxAimedSteps = 4
	maxAimedPause = 128 * time.Millisecond
)

// Aimed reports whether the current step should go to the endpoint of the session's client; see [jepsen.Env.Aim].
func (s *Session) Aimed() bool { return s.aimedSteps > 0 }

// pause waits for a random time, or until the client is aimed at an endpoint. It returns false if the session's context is done.
func (s *Session) pause() bool {
	pause := time.Duration(s.rng.Int64N(int64(s.env.Pause) + 1))
	if round := s.env.Round; round > 0 {
		pause += round - (time.Duration(s.env.Now())+pause)%round
	}
	if s.misbehavior.patient {
		return s.sleep(pause)
	}
	select {
	case s.client.Endpoint = <-s.env.Aim:
		s.aimedSteps = 1 + s.rng.IntN(maxAimedSteps)
	case <-time.After(pause):
	case <-s.ctx.Done():
	}
	return s.ctx.Err() == nil
}

// sleep waits for d. It returns false if the session's context is done.
func (s *Session) sleep(d time.Duration) bool { return sleep(s.ctx, d) }

func (s *Session) oneIn(n int) bool { return s.rng.IntN(n) == 0 }

func (s *Session) move() { s.client.Endpoint = s.env.Endpoints[s.rng.IntN(len(s.env.Endpoints))] }

// moveAway switches to one of the other members, if there are any.
func (s *Session) moveAway() {
	if others := len(s.env.Endpoints) - 1; others > 0 {
		here := slices.Index(s.env.Endpoints, s.client.Endpoint)
		s.client.Endpoint = s.env.Endpoints[(here+1+s.rng.IntN(others))%len(s.env.Endpoints)]
	}
}

// perform executes and records an operation, possibly pipelined with others. Once the context is done, operations in
// progress run to completion, except for watches, and new operations fail without being sent or recorded.
func (s *Session) perform(o jepsen.Operation) jepsen.Operation {
	if s.SkipsNext() {
		o.Outcome = jepsen.Fail
		return o
	}
	o.Variants = drawVariants(&o, s.client.Token.Text != "" && s.client.userFor(o.Op) == s.client.Token.User(), s.auxiliaryRand)
	ops, at := s.drawPipeline(o)
	ops[0].Behavior = s.misbehavior.drawBehavior()
	s.send(ops)
	return ops[at]
}

// send executes ops as one pipeline and records them.
func (s *Session) send(ops []jepsen.Operation) {
	ctx := context.Background()
	if slices.ContainsFunc(ops, func(o jepsen.Operation) bool { return o.Op.Watches() }) {
		ctx = s.ctx
	}
	s.client.Pipeline(ctx, ops)
	if ops[0].Behavior == jepsen.NeverReads && !s.client.unreached {
		s.misbehavior.unread++
	}
	s.record(ops)
}

func (s *Session) record(ops []jepsen.Operation) {
	for i := range ops {
		_ = s.env.Recorder.Record(ops[i]) // the recorder keeps the error
		s.latest = max(s.latest, ops[i].EtcdIndex)
	}
}

// SkipsNext counts the next operation and reports whether it should be skipped.
func (s *Session) SkipsNext() bool {
	n := s.began
	s.began++
	return s.ctx.Err() != nil || s.env.Skip != nil && s.env.Skip(s.client.Process, n)
}

// do performs an operation. If there is no response, the client may switch members, and always does if the member is
// down. After an acknowledged write, it sometimes saves a snapshot or reads the key locally from the same member.
func (s *Session) do(o jepsen.Operation) jepsen.Operation {
	o = s.perform(o)
	if !o.Op.Reads() && o.Outcome == jepsen.OK {
		s.sendAuxiliary(o.Key)
	}
	if o.Outcome == jepsen.OK || o.Outcome == jepsen.Fail && o.ErrorCode != 0 && !internal(o.ErrorCode) ||
		o.Behavior.GivesUp() && !s.client.unreached {
		return o
	}
	failedFast := o.Outcome == jepsen.Fail && o.ErrorCode == 0 && o.Return-o.Call < int64(fastFailureThreshold)
	switch away := s.client.unreached || failedFast; {
	case away:
		s.moveAway()
	case s.oneIn(moveAwayOneIn) && !s.misbehavior.patient:
		s.move()
	}
	return o
}

func (s *Session) sendAuxiliary(key string) {
	if s.auxiliaryRand.IntN(auxiliaryOneIn) == 0 {
		s.perform(jepsen.Operation{Op: jepsen.LocalRead, Key: key})
	}
	if s.auxiliaryRand.IntN(saveOneIn) == 0 {
		s.perform(jepsen.Operation{Op: []jepsen.Kind{jepsen.Save, jepsen.StaleSave}[s.auxiliaryRand.IntN(2)], Key: "/"})
	}
}

// SaveSnapshot saves a snapshot and returns its archive, or nil if that fails.
func (s *Session) SaveSnapshot() []byte {
	s.client.KeepArchive = true
	if s.perform(jepsen.Operation{Op: jepsen.Save, Key: "/"}).Outcome != jepsen.OK {
		return nil
	}
	return s.client.archive.body
}

// restore occasionally restores the client's last saved snapshot.
func (s *Session) restore() {
	switch {
	case !s.env.Restores:
	case len(s.client.archive.body) == 0:
		if s.auxiliaryRand.IntN(archiveOneIn) == 0 {
			s.perform(jepsen.Operation{Op: jepsen.Save, Key: "/"})
		}
	case s.auxiliaryRand.IntN(restoreOneIn) < max(s.env.RestoreBoost, 1):
		s.perform(jepsen.Operation{
			Op:  jepsen.Restore,
			Key: "/",
			Delivery: jepsen.Delivery{
				Variants: pick(s, []string{"", "", "", "", "", foreignArchive, foreignArchive, truncatedArchive}),
			},
		})
	}
}

// readFromAllMembers reads key from each member in turn.
func (s *Session) readFromAllMembers(k jepsen.Kind, key string) {
	home := s.client.Endpoint
	for _, endpoint := range s.env.Endpoints {
		s.client.Endpoint = endpoint
		s.perform(jepsen.Operation{Op: k, Key: key})
	}
	s.client.Endpoint = home
}

// longestOneIn is the inverse probability that a value has the maximum size, if Env.Longest is set. A quarter of these
// values exceed the limit by one byte.
const longestOneIn = 25

// writerName returns the name with which the values of a process begin.
func writerName(process int) string {
	return values.Writer(process%jepsen.ProcessStride, process/jepsen.ProcessStride)
}

// shortValue returns a value of a few bytes that is unique within the run.
func (s *Session) shortValue() string {
	s.values++
	return fmt.Sprintf("%s-%d", writerName(s.client.Process), s.values-1)
}

// uniqueValue is like shortValue, but the value is sometimes long.
func (s *Session) uniqueValue() string {
	v := s.shortValue()
	switch {
	case s.env.Longest && s.oneIn(longestOneIn):
		return values.Long(v, values.MaxBytes-min(1, s.rng.IntN(4)))
	case s.env.Bulk > 0 && s.oneIn(2):
		return values.Long(v, len(v)+s.rng.IntN(s.env.Bulk))
	}
	return v
}

func pick[T any](s *Session, from []T) T { return from[s.rng.IntN(len(from))] }

// lastSeen is the last state of a key that a client observed. The zero value means that the key does not exist.
type lastSeen struct {
	value string
	index uint64 // 0 if unknown
}

// learn updates k from the result of an operation on the key.
func (k *lastSeen) learn(o *jepsen.Operation) {
	switch {
	case o.Missing && (o.Op.Reads() || o.Outcome != jepsen.OK):
		*k = lastSeen{}
	case o.Outcome == jepsen.Fail && o.ErrorCode == jepsen.CodeTestFailed:
		*k = lastSeen{value: o.Result, index: o.PrevModified}
	case o.Outcome != jepsen.OK:
	case o.Op == jepsen.Read || o.Op == jepsen.LocalRead:
		*k = lastSeen{value: o.Result, index: o.ModifiedIndex}
	case o.Op == jepsen.Refresh:
		*k = lastSeen{value: o.Result, index: o.ModifiedIndex}
	case o.Op == jepsen.Write || o.Op == jepsen.Create || o.Op == jepsen.Update || o.Op == jepsen.CAS:
		*k = lastSeen{value: o.Arg, index: o.ModifiedIndex}
	case o.Op == jepsen.Delete || o.Op == jepsen.CAD || o.Op == jepsen.RemoveAll || o.Op == jepsen.SetDir:
		*k = lastSeen{}
	}
}

// condition makes o conditional on the observed value, index or both. It returns false if nothing was observed. When
// both are used, the index is sometimes stale, to verify that a matching value is not sufficient.
func (s *Session) condition(o *jepsen.Operation, k lastSeen) bool {
	by := s.rng.IntN(5)
	switch {
	case k.index != 0 && k.value != "" && by == 0:
		o.Prev = k.value
		o.PrevIndex = k.index
		if k.index > 1 && s.oneIn(3) {
			o.PrevIndex--
		}
	case k.index != 0 && (by < 3 || k.value == ""):
		o.PrevIndex = k.index
	case k.value != "":
		o.Prev = k.value
	default:
		return false
	}
	return true
}

func writes(k jepsen.Kind) bool {
	switch k {
	case jepsen.Write, jepsen.Create, jepsen.Update, jepsen.CAS, jepsen.InOrder:
		return true
	}
	return false
}
