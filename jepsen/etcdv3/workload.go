package etcdv3

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/jepsen/internal/swarm"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// The workloads. They share their keys and differ in the mix of requests, except for RepairWorkload, which reverts and
// imports keys while its clients hold locks among them.
const (
	KVWorkload     = "v3-kv"
	WatchWorkload  = "v3-watch"
	LeaseWorkload  = "v3-lease"
	LockWorkload   = "v3-lock"
	AdminWorkload  = "v3-admin"
	RepairWorkload = "v3-repair"
)

// Workloads returns the names that Run accepts.
func Workloads() []string {
	return []string{KVWorkload, WatchWorkload, LeaseWorkload, LockWorkload, AdminWorkload, RepairWorkload}
}

// emphasis holds the factors by which each workload multiplies the weights of methods and scenarios.
var emphasis = map[string][areaCount]int{
	KVWorkload:    {keyArea: 4, leaseArea: 1},
	WatchWorkload: {keyArea: 2, leaseArea: 1},
	LeaseWorkload: {keyArea: 1, leaseArea: 5},
	LockWorkload:  {keyArea: 1, leaseArea: 3, electionArea: 10},
	AdminWorkload: {keyArea: 1, leaseArea: 1, adminArea: 4},
}

// Env configures one client. See jepsen.Env for the fields of the same name.
type Env struct {
	// Index is the client's position in its workload. Its concurrent activities add multiples of Stride to Process.
	Index, Process, Stride int
	Endpoints              []string
	Dial                   func(ctx context.Context, addr string) (net.Conn, error)
	Now                    func() int64
	Seed                   uint64
	Bulk                   int
	Timeout                time.Duration
	// User and Authorization are root's credentials and their Authorization header, or empty.
	User, Authorization string
	// Logins lists alternative credentials of one user, and Roles lists some roles. Both are required. The clients may
	// change this user and these roles.
	Logins, Roles []string
	// Restricted makes the client log in with one of Logins instead of acting as root, except as a mirror.
	Restricted bool
	// Permit, if not nil, sets the permission that the user in SecondUser has for some keys. An empty one revokes it.
	Permit     func(keys Span, permission string)
	SecondUser string
	// Next waits for the next step and reports whether to continue. Skip reports whether to skip the next request.
	Next, Skip func() bool
	// Aim, if not nil, returns the endpoint that the current step should use, if there is one.
	Aim func() (endpoint string, ok bool)
	// SaveSnapshot returns a snapshot of the cluster, or nil if that fails.
	SaveSnapshot func() []byte
	// Record stores a completed operation. It must be safe for concurrent use.
	Record func(*Op)
	Shared *Shared
}

// Shared holds the revisions that the clients of one workload share. The zero value is ready to use.
type Shared struct {
	latest    atomic.Int64 // approximately the highest revision in a response
	mirrored  atomic.Int64 // the mirror's position
	compacted atomic.Int64 // approximately the last compaction
}

func raise(revision *atomic.Int64, to int64) { revision.Store(max(revision.Load(), to)) }

// The slots of a client's concurrent activities; see Env.Stride.
const (
	mainSlot = iota
	watchSlot
	mirrorSlot
	secondUserSlot
	electionSlot
	leaderSlot
	twinSlot
	stallSlot
	overtakerSlot
	firstHelperSlot // must be last
)

// maxHelpers is the number of workers that send requests at the same time as the main worker.
const maxHelpers = 3

// moveOneIn is the inverse probability that a step switches members.
const moveOneIn = 60

// worker generates and sends the requests of one slot.
type worker struct {
	generator
	skip func() bool
	// blocked is set if the last request lacked an available member or valid credentials, as the next one probably would.
	blocked bool
	helpers []*worker // only in the main slot
}

func newWorker(env *Env, slot int) *worker {
	v := &vocabulary{client: newClient(env, slot), known: map[string]KV{}}
	return &worker{generator: generator{vocabulary: v}, skip: func() bool { return false }}
}

// Run runs one client of the named workload until env.Next returns false. Its streams end then or when ctx is done.
func Run(ctx context.Context, name string, env Env) {
	ctx, cancel := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	if env.Index == 0 {
		background.Go(func() { newClient(&env, mirrorSlot).mirror(ctx) })
	}
	if env.Index == 1 || name == WatchWorkload {
		background.Go(func() { newWorker(&env, watchSlot).watch(ctx) })
	}
	if env.Index == 0 && name != RepairWorkload {
		background.Go(func() { newWorker(&env, stallSlot).stallWatches(ctx, newWorker(&env, overtakerSlot)) })
	}
	if name == LockWorkload {
		background.Go(func() { newWorker(&env, electionSlot).contend(ctx, newWorker(&env, twinSlot)) })
	}
	if name == RepairWorkload && env.Index < holders {
		locker := newWorker(&env, electionSlot)
		leader := newWorker(&env, leaderSlot)
		background.Go(func() { locker.compete(ctx, locker.holdLock) })
		background.Go(func() { leader.compete(ctx, leader.holdLeaderKey) })
	}

	w := newWorker(&env, mainSlot)
	w.skip = env.Skip
	defer w.close()
	for i := range maxHelpers {
		w.helpers = append(w.helpers, newWorker(&env, firstHelperSlot+i))
		defer w.helpers[i].close()
	}
	actions := w.actions(name)
	for env.Next() {
		w.selectEndpoint()
		switch {
		case name != RepairWorkload:
			w.performSome(ctx, actions)
		case env.Index == 0:
			w.operate()
		default:
			w.changeData()
		}
	}
}

// performSome performs the random actions of one step.
func (w *worker) performSome(ctx context.Context, actions []action) {
	w.logIn()
	for range 1 + w.rng.IntN(swarm.Choose(w.env.Seed, "actions per step", 1, 4, 8, 8)) {
		swarm.Pick(w.rng, actions, func(a action) int { return a.weight }).run(ctx)
		if w.blocked {
			break
		}
	}
}

// selectEndpoint switches members before a step, either at random or as Env.Aim directs.
func (w *worker) selectEndpoint() {
	if w.oneIn(moveOneIn) {
		w.move()
	}
	if w.env.Aim == nil {
		return
	}
	if endpoint, ok := w.env.Aim(); ok {
		w.moveTo(endpoint)
	}
}

// action is a request or a scenario that a worker can perform.
type action struct {
	name   string
	area   area
	weight int
	run    func(context.Context)
}

// actions returns the methods and scenarios, with their weights for a workload and the seed.
func (w *worker) actions(workload string) []action {
	list := w.scenarios()
	for _, kind := range allMethods() {
		list = append(list, action{
			name:   string(kind),
			area:   kind.area(),
			weight: methods[kind].weight,
			run:    func(ctx context.Context) { w.followUp(ctx, w.send(w.generate(kind))) },
		})
	}
	for i, a := range list {
		list[i].weight *= emphasis[workload][a.area] * swarm.Factor(w.env.Seed, a.name)
	}
	return list
}

// send performs a request. It soon abandons a request that may block.
func (w *worker) send(r Request) *Op {
	timeout := w.env.Timeout
	if r.Kind.is(Lock, Campaign, Observe) {
		timeout = w.duration(retryPause)
	}
	return w.sendWithin(context.Background(), r, timeout)
}

func (w *worker) sendWithin(ctx context.Context, r Request, timeout time.Duration) *Op {
	locksOut := r.Kind == AuthEnable && w.env.User == "" // the cluster may have been created with a root user
	if locksOut || w.skip() {
		return &Op{Outcome: failed}
	}
	o := w.doWithin(ctx, Op{Request: r}, timeout)
	w.learn(o)
	w.blocked = o.unavailable() || o.failedWith(rpctypes.ErrUserEmpty, rpctypes.ErrInvalidAuthToken)
	return o
}
