package jepsen

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/jepsen/etcdv3"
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

// Env configures the clients of a workload. Endpoints, Now, Recorder and Clients are required.
type Env struct {
	// Clients is the number of concurrent clients. Their process numbers start at Process and must be unique within the
	// history.
	Clients, Process int
	// Keys is the number of shared keys, or 0 for the workload's default. Fewer keys cause more contention.
	Keys int
	// Operations is the number of steps per client, or 0 to run until the context is done. A step is one operation or a
	// few related operations.
	Operations int
	// Endpoints lists the member URLs. Clients rarely switch endpoints, so some keep using a deposed leader.
	Endpoints []string
	// Dial and Now are passed to each Client.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	Now  func() int64
	// Ring is the number of events that members retain, or 0 for the kernel's default. Some watches start near this
	// boundary.
	Ring int
	// Seed, together with the process number, determines a client's random choices.
	Seed uint64
	// Bulk, if nonzero, pads half of the values by up to this many bytes, so that log records span disk sectors.
	Bulk int
	// Longest makes clients occasionally write values that are at the store's size limit or one byte over it.
	Longest bool
	// Restores makes clients occasionally restore the last snapshot that they saved.
	Restores bool
	// RestoreBoost multiplies the rate of restores. Zero means 1.
	RestoreBoost int
	// Backups, if set, makes clients occasionally back up and restore tables. It specifies a directory on each member,
	// such as file:///backup.
	Backups string
	// Users makes clients authenticate. The "access" workload creates the users and implies this option.
	Users bool
	// Monitors makes clients occasionally query the health, status and metrics endpoints.
	Monitors bool
	// RecordCluster makes clients set Operation.Cluster.
	RecordCluster bool
	// Pause is the maximum delay before each step. Delays are uniformly distributed.
	Pause time.Duration
	// Round, if nonzero, aligns the clients' steps to multiples of this duration on the Now clock, like cron jobs.
	Round time.Duration
	// Timeout bounds an operation, and WatchTimeout a long poll or stream. They default to DefaultTimeout and
	// DefaultWatchTimeout.
	Timeout, WatchTimeout time.Duration
	// Unread, if set, makes some clients occasionally misbehave (see Behavior) or pipeline requests, and takes over
	// the connections that they never read. It also makes some clients use long timeouts and stay with one member.
	Unread *UnreadConns
	// PatientUntil is the time, on the Now clock, until which ReadBack waits for members that may still be starting.
	PatientUntil int64
	// Skip, if set, reports whether to skip the n-th operation of a process, counting from 0. A skipped operation fails
	// without being sent or recorded. Skip must eventually return false.
	Skip func(process, n int) bool
	// Recorder records each operation when it completes.
	Recorder *Recorder

	// These fields are shared by the clients of one workload.
	tokens *access.Pool
	v3     *etcdv3.Shared
}

// workload is a named client behavior. Its clients operate under the directory of the same name.
type workload struct {
	name string
	work func(*session)
	// keys is the default for Env.Keys, or 0 if the workload uses a fixed set of paths.
	keys int
}

func (w *workload) root() string { return "/" + w.name }

// names returns the paths of the shared keys. If keys is 0, the workload's default count is used.
func (w *workload) names(keys int) []string {
	if w.keys == 0 {
		return nil
	}
	list := make([]string, cmp.Or(keys, w.keys))
	for i := range list {
		list[i] = fmt.Sprintf("%s/%d", w.root(), i)
	}
	return list
}

// keyWorkloads returns the workloads that modify only keys.
func keyWorkloads() []workload {
	return []workload{
		{name: "register", work: workRegister, keys: 4},
		{name: "cas", work: workCAS, keys: 3},
		{name: "queue", work: workQueue, keys: 0},
		{name: "dirs", work: workDirs, keys: 0},
		{name: "ttl", work: workTTL, keys: 4},
		{name: "lock", work: workLock, keys: 1},
		{name: "watch", work: workWatch, keys: 0},
		{name: "mixed", work: workMixed, keys: 0},
	}
}

// Workloads returns the names that RunWorkload accepts. Each v2 workload writes only under the directory of the same
// name, such as /register.
func Workloads() []string {
	return slices.Concat(KeyWorkloads(), []string{AccessWorkload, "poll"}, V3Workloads())
}

// KeyWorkloads returns the names of the workloads that modify only keys. They require Env.Users when run alongside the
// "access" workload.
func KeyWorkloads() []string {
	var names []string
	for _, w := range keyWorkloads() {
		names = append(names, w.name)
	}
	return names
}

func findWorkload(name string) (workload, error) {
	for _, w := range slices.Concat(keyWorkloads(),
		[]workload{{name: AccessWorkload, work: workAccess, keys: 0}, {name: "poll", work: workPoll, keys: 0}},
		v3Workloads()) {
		if w.name == name {
			return w, nil
		}
	}
	return workload{}, fmt.Errorf("unknown workload %q; valid values: %v", name, Workloads())
}

// PauseFor returns the Env.Pause at which the clients together perform about perSecond steps per second, assuming fast
// responses.
func PauseFor(clients int, perSecond float64) time.Duration {
	return time.Duration(2 * float64(clients) / perSecond * float64(time.Second))
}

// RunWorkload runs the clients of a workload until they finish their steps or ctx is done. Operations in progress,
// except for watches, run to completion. It returns an error for an invalid name or Env or a recorder failure, but not
// for failed operations.
func RunWorkload(ctx context.Context, name string, env Env) error {
	w, err := findWorkload(name)
	if err != nil {
		return err
	}
	if err := env.complete(); err != nil {
		return fmt.Errorf("workload %s: %w", name, err)
	}
	env.Users = env.Users || name == AccessWorkload
	env.tokens = new(access.Pool)
	env.v3 = new(etcdv3.Shared)
	var wg sync.WaitGroup
	for i := range env.Clients {
		wg.Go(func() {
			s := newSession(ctx, &w, &env, i)
			defer s.client.Close()
			w.work(s)
		})
	}
	wg.Wait()
	return env.Recorder.failure()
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
	env.Ring = cmp.Or(env.Ring, kernel.DefaultHistoryEvents)
	env.Timeout = cmp.Or(env.Timeout, DefaultTimeout)
	env.WatchTimeout = cmp.Or(env.WatchTimeout, DefaultWatchTimeout)
	return nil
}

// Timing of ReadBack: how long to retry an unresponsive member, the pause between retries, the minimum request timeout,
// and the timeout of the final watch, which only needs its response headers.
const (
	finalRetryTime = 6 * time.Second
	finalPause     = 200 * time.Millisecond
	finalTimeout   = time.Second
	finalWatch     = 500 * time.Millisecond
)

// ReadBack reads the final state of the workloads from every member. Call it after all other clients
// have finished. It waits until env.PatientUntil, and stops when ctx is done.
//
// If env.Users is set, it first re-creates the users, which a restore may have removed.
//
// It then writes "/final/0", as process env.Process, through the first member that acknowledges the
// write. This exposes members that no longer apply entries. On each member in turn, it lists the
// directory "/NAME" of each workload, reads each shared key ("/NAME/0" and so on), saves a snapshot,
// and watches "/" recursively for half a second. After v3 workloads, it also runs [etcdv3.ReadBack].
//
// Requests are retried until they receive a response (for a watch, the response headers). A member that
// is unresponsive for 6 seconds is skipped. If unread snapshot downloads exhaust a member's limit for
// that long, only the snapshot is skipped.
func ReadBack(ctx context.Context, workloads []string, env Env) error {
	env.Clients = 1
	env.Longest = false
	if err := env.complete(); err != nil {
		return fmt.Errorf("read back: %w", err)
	}
	var reads []Operation
	for _, name := range workloads {
		w, err := findWorkload(name)
		if err != nil {
			return fmt.Errorf("read back: %w", err)
		}
		reads = append(reads, Operation{Op: List, Key: w.root()}, Operation{Op: Head, Key: w.root()})
		for _, key := range w.names(env.Keys) {
			reads = append(reads, Operation{Op: Read, Key: key})
		}
	}
	reads = append(reads, Operation{Op: Save, Key: "/"}, Operation{Op: Watch, Key: "/", Recursive: true})
	final := &workload{name: "final"}
	s := newSession(ctx, final, &env, 0)
	defer s.client.Close()
	s.client.Timeout = max(s.client.Timeout, finalTimeout)
	s.client.WatchTimeout = finalWatch
	s.sleep(time.Duration(env.PatientUntil - env.Now()))
	if env.Users {
		s.prepareFor(finalRetryTime)
	}
	requests := append([]Operation{{Op: Write, Key: final.root() + "/0", Arg: s.uniqueValue()}}, reads...)
	for _, endpoint := range env.Endpoints {
		s.client.Endpoint = endpoint
		if !s.readBack(requests) {
			continue
		}
		requests = reads
		if slices.ContainsFunc(workloads, IsV3) {
			v3 := v3Env(s)
			v3.Endpoints = []string{endpoint}
			etcdv3.ReadBack(ctx, v3, finalRetryTime)
		}
	}
	return env.Recorder.failure()
}

// readBack sends the requests to one member, retrying until finalRetryTime expires. It reports whether any request
// succeeded.
func (s *session) readBack(reads []Operation) bool {
	lastResponse := s.env.Now()
	for i := 0; i < len(reads) && s.env.Recorder.failure() == nil; {
		o := s.perform(reads[i])
		if o.Outcome == OK && (o.Op != Watch || o.EtcdIndex != 0) || o.OverQuota() {
			i++
			lastResponse = o.Return
			continue
		}
		if o.ErrorCode == codeUnauthorized { // a late restore removed the users
			s.prepare()
			s.client.Endpoint = o.Member
		}
		if s.env.Now()-lastResponse < int64(finalRetryTime) && s.sleep(finalPause) {
			continue
		}
		if !strings.Contains(o.Error, tooManySaves) || s.ctx.Err() != nil {
			return i > 0
		}
		i++
		lastResponse = o.Return
	}
	return true
}
