package jepsen

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"holdfast/jepsen/internal/access"
	"holdfast/kernel"
)

// Defaults for an Env.
const (
	// DefaultTimeout bounds one operation of a workload.
	DefaultTimeout = time.Second
	// DefaultWatchTimeout bounds a long poll and a stream.
	DefaultWatchTimeout = 3 * time.Second
)

// Env has the settings for the clients of a workload. Endpoints, Now, Recorder and Clients are
// required.
type Env struct {
	// Clients is the number of clients that work at the same time. Their process numbers are
	// Process, Process+1 and so on. No other client of the history may have them.
	Clients, Process int
	// Keys is the number of keys that they share; 0: the default of the workload. Few keys mean
	// much contention.
	Keys int
	// Operations is the number of steps of each client; 0: until the context ends. A step is one
	// operation or a few that belong together.
	Operations int
	// Endpoints has the URLs of the members. A client uses the same one for a long time, so some
	// clients continue to use a deposed leader.
	Endpoints []string
	// Dial and Now are those of Client.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	Now  func() int64
	// Ring is the number of events that the members keep; 0: the kernel's default. Some watches
	// begin about there.
	Ring int
	// Seed and the process number decide all random choices of a client.
	Seed uint64
	// Bulk, if not 0, is the greatest length in bytes of half of the values. Log records then cross
	// the sectors of a disk.
	Bulk int
	// Longest makes a few values as long as the store allows, or one byte longer.
	Longest bool
	// Restores makes clients put the store back, every now and then, into the state of the last snapshot
	// that they have saved.
	Restores bool
	// RestoreBoost multiplies the rate of these restores; 0: 1.
	RestoreBoost int
	// Backups is a location at which clients back up tables, from which they restore them every now and
	// then; empty: there are no backups. It is a directory of each member, such as file:///backup.
	Backups string
	// Users makes clients say who they are. The workload "rights" makes these users, and always has it.
	Users bool
	// Monitors makes clients request health, status and metrics every now and then.
	Monitors bool
	// RecordCluster makes clients set Operation.Cluster.
	RecordCluster bool
	// Pause is the longest time that a client waits before a step. The times are drawn evenly.
	Pause time.Duration
	// Round makes clients begin their steps together, at the multiples of it on the clock of Now, like
	// jobs that start with the minute. 0: each begins by itself.
	Round time.Duration
	// Timeout and WatchTimeout limit an operation, and a poll or stream; 0: DefaultTimeout and
	// DefaultWatchTimeout.
	Timeout, WatchTimeout time.Duration
	// Careless, if set, makes some of the clients treat their connections badly at times (see Conduct),
	// or send several requests at once. It gets the connections that they never read. Some clients are
	// also very patient: they wait long for an answer, and keep their member.
	Careless *Unread
	// PatientUntil is the time, on the clock of Now, until which ReadBack repeats failed reads,
	// because members may still be starting.
	PatientUntil int64
	// Skip, if set, leaves out operations. If it returns true for the n-th operation of a process,
	// counted from 0, this one is neither sent nor recorded, and fails. It must not return true for
	// all operations for ever.
	Skip func(process, n int) bool
	// Recorder records each operation when it has ended.
	Recorder *Recorder

	tokens *access.Pool // shared by the clients of one workload
}

// workload is one kind of work. Its clients work below the directory of its name.
type workload struct {
	name string
	work func(*session)
	// keys is the default for Env.Keys; 0: the tree is fixed.
	keys int
}

func (w *workload) root() string { return "/" + w.name }

// names returns the names of the keys that clients share. Parameter keys is their number; 0: the
// default.
func (w *workload) names(keys int) []string {
	if keys == 0 {
		keys = w.keys
	}
	if w.keys == 0 {
		return nil
	}
	list := make([]string, keys)
	for i := range list {
		list[i] = fmt.Sprintf("%s/%d", w.root(), i)
	}
	return list
}

// allWorkloads returns the workloads in the order of Workloads.
func allWorkloads() []workload {
	return append(keyWorkloads(), workload{RightsWorkload, workRights, 0})
}

// keyWorkloads returns those that change only keys.
func keyWorkloads() []workload {
	return []workload{
		{"register", workRegister, 4},
		{"cas", workCAS, 3},
		{"queue", workQueue, 0},
		{"dirs", workDirs, 0},
		{"ttl", workTTL, 4},
		{"lock", workLock, 1},
		{"watch", workWatch, 0},
		{"mixed", workMixed, 0},
	}
}

// Workloads lists the names that RunWorkload accepts. A workload writes only below the directory of
// its name: /register and so on.
func Workloads() []string { return append(KeyWorkloads(), RightsWorkload) }

// KeyWorkloads lists those that change only keys. If the workload "rights" runs beside them, they need Env.Users.
func KeyWorkloads() []string {
	var names []string
	for _, w := range keyWorkloads() {
		names = append(names, w.name)
	}
	return names
}

func findWorkload(name string) (workload, error) {
	for _, w := range allWorkloads() {
		if w.name == name {
			return w, nil
		}
	}
	return workload{}, fmt.Errorf("unknown workload %q; valid values: %v", name, Workloads())
}

// PauseFor returns the Pause with which that many clients make about perSecond steps a second
// together, if they get quick answers.
func PauseFor(clients int, perSecond float64) time.Duration {
	return time.Duration(2 * float64(clients) / perSecond * float64(time.Second))
}

// RunWorkload runs the clients of a workload until ctx ends or their steps are done. Operations in
// progress are finished when ctx ends, except for watches. The error is that of the Env or of the
// recorder. Failed operations are not errors.
func RunWorkload(ctx context.Context, name string, env Env) error {
	w, err := findWorkload(name)
	if err != nil {
		return err
	}
	if err := env.complete(); err != nil {
		return fmt.Errorf("workload %s: %w", name, err)
	}
	env.Users, env.tokens = env.Users || name == RightsWorkload, new(access.Pool)
	errs := make([]error, env.Clients)
	var wg sync.WaitGroup
	for i := range env.Clients {
		wg.Go(func() {
			s := newSession(ctx, &w, &env, i)
			defer s.client.Close()
			w.work(s)
			errs[i] = s.err
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (env *Env) complete() error {
	switch {
	case len(env.Endpoints) == 0:
		return errors.New("no endpoints; specify at least one")
	case env.Clients < 1 || env.Process < 0 || env.Keys < 0 || env.Operations < 0 || env.Pause < 0 || env.Ring < 0:
		return fmt.Errorf("invalid configuration: %d clients from process %d, %d keys, %d operations, pause %v; expected at least one client and no negative values",
			env.Clients, env.Process, env.Keys, env.Operations, env.Pause)
	case env.Now == nil || env.Recorder == nil:
		return errors.New("missing clock or recorder; set Now and Recorder")
	}
	if env.Ring == 0 {
		env.Ring = kernel.DefaultHistoryEvents
	}
	if env.Timeout <= 0 {
		env.Timeout = DefaultTimeout
	}
	if env.WatchTimeout <= 0 {
		env.WatchTimeout = DefaultWatchTimeout
	}
	return nil
}

// How ReadBack treats a member that does not answer: how long it continues after the last answer,
// the pause after each failure, and the shortest time-out for each request, even if the clients
// before had a shorter one. A watch only waits for its response header, not for an event.
const (
	finalPatience = 6 * time.Second
	finalPause    = 200 * time.Millisecond
	finalTimeout  = time.Second
	finalWatch    = 500 * time.Millisecond
)

// Finished is a workload that has ended.
type Finished struct {
	Name string
	Keys int // as in its Env
}

// ReadBack reads what workloads have left through every member.
//
// With env.Users it makes the users first, because a restore may have taken them away.
//
// Then it writes the key "/final/0", as process env.Process, through the first member that
// confirms it. A member that no longer applies new entries cannot have it. Then, for one member
// after the other, it makes a List of the directory "/NAME" of each workload, and a Read of each
// key that its clients shared, "/NAME/0" and so on. Then it saves a snapshot. Last comes one Watch of
// "/", recursive, for half a second.
//
// A request without an answer, or a Watch without a response header, is repeated until it has one.
// But a member without any answer for 6 seconds is left alone. One that cannot save a snapshot for as long, because
// clients that never read have all places for them, is asked for the rest. Call ReadBack when all other clients
// have finished. It waits for env.PatientUntil. The end of ctx stops it.
func ReadBack(ctx context.Context, work []Finished, env Env) error {
	env.Clients, env.Longest = 1, false
	if err := env.complete(); err != nil {
		return fmt.Errorf("read back: %w", err)
	}
	var reads []Operation
	for _, f := range work {
		w, err := findWorkload(f.Name)
		if err != nil {
			return fmt.Errorf("read back: %w", err)
		}
		reads = append(reads, Operation{Op: List, Key: w.root()}, Operation{Op: Head, Key: w.root()})
		for _, key := range w.names(f.Keys) {
			reads = append(reads, Operation{Op: Read, Key: key})
		}
	}
	reads = append(reads, Operation{Op: Save, Key: "/"}, Operation{Op: Watch, Key: "/", Recursive: true})
	final := &workload{name: "final"}
	s := newSession(ctx, final, &env, 0)
	defer s.client.Close()
	s.client.Timeout, s.client.WatchTimeout = max(s.client.Timeout, finalTimeout), finalWatch
	s.sleep(time.Duration(env.PatientUntil - env.Now()))
	if env.Users {
		s.prepareFor(finalPatience)
	}
	ask := append([]Operation{{Op: Write, Key: final.root() + "/0", Arg: s.fresh()}}, reads...)
	for _, endpoint := range env.Endpoints {
		s.client.Endpoint = endpoint
		if s.readBack(ask) {
			ask = reads
		}
	}
	return s.err
}

// readBack reads everything from one member until it has waited too long. It reports whether there
// was any answer.
func (s *session) readBack(reads []Operation) bool {
	answered := s.env.Now()
	for i := 0; i < len(reads) && s.err == nil; {
		o := s.perform(reads[i])
		if o.Outcome == OK && (o.Op != Watch || o.EtcdIndex != 0) || o.OverQuota() {
			i, answered = i+1, o.Return
			continue
		}
		if o.ErrorCode == codeUnauthorized { // by a restore that ended late
			s.prepare()
			s.client.Endpoint = o.Member
		}
		if s.env.Now()-answered < int64(finalPatience) && s.sleep(finalPause) {
			continue
		}
		if !strings.Contains(o.Error, tooManySaves) || s.ctx.Err() != nil {
			return i > 0
		}
		i, answered = i+1, o.Return
	}
	return true
}
