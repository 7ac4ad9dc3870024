package bootstrap

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/auth"
	"holdfast/node/cluster"
	"holdfast/node/health"
	"holdfast/node/logs"
	"holdfast/node/replica"
	"holdfast/transport/fair"
)

// State is the state of the bootstrap of a node.
type State string

// The states.
const (
	Idle       State = "idle"
	Initiated  State = "initiated"
	Creating   State = "creating_cluster"
	Recovering State = "recovering_cluster"
	Joining    State = "joining_cluster"
	Failed     State = "error"
	Completed  State = "completed"
)

// The actions.
const (
	CreateCluster  = "create_cluster"
	JoinCluster    = "join_cluster"
	RecoverCluster = "recover_cluster"
)

// action is what a node can be told to do. check finds what is wrong, and changes nothing.
type action struct {
	run, check func(*Bootstrap, context.Context, *Request) error
}

var actions = map[string]action{
	CreateCluster: {(*Bootstrap).create, func(b *Bootstrap, _ context.Context, r *Request) error {
		_, err := b.checkLicense(r)
		return errors.Join(err, b.checkLocal(r, 0))
	}},
	JoinCluster: {(*Bootstrap).join, func(b *Bootstrap, ctx context.Context, r *Request) error {
		_, err := b.checkJoin(ctx, r)
		return err
	}},
	RecoverCluster: {(*Bootstrap).recoverCluster, func(b *Bootstrap, ctx context.Context, r *Request) error {
		from, err := b.openSaved(ctx, r)
		if err != nil {
			return err
		}
		return from.close()
	}},
}

// Status is the state of the last action.
type Status struct {
	State     State          `json:"state"`
	StartTime string         `json:"start_time,omitempty"` // RFC 3339, UTC
	EndTime   string         `json:"end_time,omitempty"`
	Code      Code           `json:"error_code,omitempty"`
	Details   map[string]any `json:"error_details,omitempty"`
	Warnings  []Warning      `json:"warnings,omitempty"`
}

// Config has what only the program knows.
type Config struct {
	// Host describes the machine. Without it little is known.
	Host Host
	// MaxClockOffset is how much the clock of a node that joins may differ from that of the cluster. Default: 10 s.
	MaxClockOffset time.Duration
	// Settings must be equal on all nodes. The keys are flags.
	Settings map[string]string
	// SocketDir is compared with that of the cluster, if both are set.
	SocketDir string
	// LicenseKey verifies licences. Without it none is looked at.
	LicenseKey ed25519.PublicKey
	// Now is the wall clock. Default: time.Now.
	Now func() time.Time
}

func (c *Config) now() time.Time {
	if c.Now == nil {
		return time.Now()
	}
	return c.Now()
}

// Node is the node on which a Bootstrap acts.
type Node interface {
	// Health returns the health of the cluster.
	Health() health.Report
	// CheckReady returns nil if the node is a voter that serves requests.
	CheckReady() error
	// RestoreFile replaces the contents of the store with those of an archive.
	RestoreFile(path string) error
}

// Bootstrap is the bootstrap state machine of a server. Its methods are safe for concurrent use.
type Bootstrap struct {
	Config
	agent     *cluster.Agent
	passwords *auth.Checker
	node      Node
	log       *logs.Logger

	mu   sync.Mutex
	last Status
	// validating is held while a validation runs.
	validating sync.Mutex
}

// New returns the state machine of a server, and makes the agent accept servers that join with credentials.
func New(cfg Config, agent *cluster.Agent, passwords *auth.Checker, node Node, log *logs.Logger) *Bootstrap {
	b := &Bootstrap{Config: cfg, agent: agent, passwords: passwords, node: node, log: log}
	agent.HandleJoins(cluster.JoinHandler{Authorize: b.authorizeJoin, Describe: b.describeCluster})
	return b
}

// authorizeJoin verifies the credentials of a joining server, under the same limits as those of clients.
func (b *Bootstrap) authorizeJoin(a *kernel.Access, authorization []byte, from net.Addr) (func(*kernel.Access) bool, error) {
	who, err := b.passwords.Identify(a, authorization, fair.ClientAt(from))
	isRoot := func(a *kernel.Access) bool { return slices.Contains(who.Roles(a), kernel.RootName) }
	if errors.Is(err, auth.ErrWrong) || err == nil && !isRoot(a) {
		err = replica.ErrForbidden
	}
	return isRoot, err
}

// Status returns the state of this node.
func (b *Bootstrap) Status() Status {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.status()
}

// InProgress reports whether this node is creating or recovering a cluster, which does not have its users yet.
func (b *Bootstrap) InProgress() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.last.State == Creating || b.last.State == Recovering
}

// status returns the state of this node. b.mu is held.
func (b *Bootstrap) status() Status {
	s, m := b.last, b.agent.Member()
	if s.State == "" {
		s.State = Idle
	}
	if s.State != Idle && s.State != Failed || m == nil {
		return s
	}
	lacking, _ := b.unfinished(m.Replica())
	switch {
	case lacking == "" && s.State == Failed && b.node.CheckReady() != nil:
		return s // it is a member that has not caught up
	case lacking == "":
		return Status{State: Completed} // it joined in another way, or before its last start
	case s.State == Idle:
		p := NewProblem(InternalError, nil, "this node stopped before it finished setting up the new cluster; retry the %s request", lacking)
		s.State, s.Code, s.Details = Failed, p.Code, p.Details
	}
	return s
}

// unfinished returns the action that has made the cluster of this node and not completed it, or "", and the path from which it
// recovers. Only that one may go on, and only while everybody may manage the cluster anyway.
func (b *Bootstrap) unfinished(r *replica.Replica) (action, from string) {
	action, from, _ = strings.Cut(b.agent.DataDir().Unfinished(), " ")
	switch {
	case action == "" || !r.Access().Enabled:
		return action, from
	case r.Applied().Access.Enabled: // and not only in an entry that may be lost
		_ = b.agent.DataDir().SetUnfinished("") // else the next call tries again
	}
	return "", ""
}

// actionTimeout limits how long an action waits for a cluster that does not answer.
const actionTimeout = 2 * time.Minute

// IsAction reports whether name is CreateCluster, JoinCluster or RecoverCluster.
func IsAction(name string) bool { return actions[name].run != nil }

// Active reports whether an action is running or has completed, so that no other action can start.
func (s State) Active() bool { return s != Idle && s != Failed }

// ConflictError explains why the node's state does not allow an action.
type ConflictError string

// Error implements error.
func (e ConflictError) Error() string { return string(e) }

// ErrValidating is returned by Validate while another validation is running.
var ErrValidating = errors.New("another validation is in progress; try again")

// Conflict returns the error for an action that cannot start in the current state.
func (b *Bootstrap) Conflict() ConflictError { return b.conflict(b.Status().State) }

func (b *Bootstrap) conflict(state State) ConflictError {
	if action, _, _ := strings.Cut(b.agent.DataDir().Unfinished(), " "); action != "" && state == Failed {
		return ConflictError("this node has not finished setting up its cluster; the only allowed action is " + action)
	}
	return ConflictError("this node's bootstrap state is " + state + "; a bootstrap can start only in the idle or error state")
}

// checkJoinList prevents a server that was started with a join list from creating a second cluster.
func (b *Bootstrap) checkJoinList(action string) error {
	if action != JoinCluster && b.agent.JoinsAtStart() && b.agent.Member() == nil {
		return ConflictError("this server is already configured to join a cluster; restart it without --join and --retry-join")
	}
	return nil
}

// Parser returns a request that has passed [Request.Check], or its problem, and in either case the warnings about it.
type Parser func() (*Request, []Warning, *Problem)

// Start starts an action in the background. The error is a ConflictError, or the *Problem of an invalid request, which
// also becomes the status.
func (b *Bootstrap) Start(action string, parse Parser) error {
	if err := b.checkJoinList(action); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	state := b.status().State
	if state.Active() {
		return b.conflict(state)
	}
	if m := b.agent.Member(); m != nil {
		if unfinished, _ := b.unfinished(m.Replica()); unfinished != action {
			return b.conflict(state)
		}
	}
	r, warnings, invalid := parse()
	b.last = Status{State: Initiated, StartTime: timestamp(), Warnings: warnings}
	if invalid != nil {
		b.end(invalid)
		return invalid
	}
	b.agent.Go(func(ctx context.Context) { b.run(ctx, action, r) })
	return nil
}

// Validate runs the checks of an action without changing anything. If one fails, the state in the result is Failed. The
// error is a ConflictError or ErrValidating.
func (b *Bootstrap) Validate(action string, parse Parser) (Status, error) {
	if err := b.checkJoinList(action); err != nil {
		return Status{}, err
	}
	if state := b.Status().State; state.Active() {
		return Status{}, b.conflict(state)
	}
	if !b.validating.TryLock() {
		return Status{}, ErrValidating
	}
	defer b.validating.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), validateTimeout)
	defer cancel()
	r, warnings, problem := parse()
	s := Status{State: Idle, StartTime: timestamp(), Warnings: warnings}
	if problem == nil {
		problem = problemOf(actions[action].check(b, ctx, r))
	}
	if s.EndTime = timestamp(); problem != nil {
		s.State, s.Code, s.Details = Failed, problem.Code, problem.Details
	}
	return s, nil
}

func (b *Bootstrap) run(ctx context.Context, action string, r *Request) {
	err := actions[action].run(b, ctx, r)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.end(problemOf(err))
}

// proceed sets the state when all checks are done, and the work begins.
func (b *Bootstrap) proceed(s State) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.last.State = s
}

// end sets the last state. b.mu is held.
func (b *Bootstrap) end(p *Problem) {
	b.last.State, b.last.EndTime = Completed, timestamp()
	if p == nil {
		b.log.Infof("bootstrap: completed")
		return
	}
	b.last.State, b.last.Code, b.last.Details = Failed, p.Code, p.Details
	b.log.Infof("bootstrap: %v", p)
}

func timestamp() string { return time.Now().UTC().Format(time.RFC3339) }

// create makes a new cluster of this node, with an administrator. An earlier attempt may have made the cluster.
func (b *Bootstrap) create(ctx context.Context, r *Request) error {
	license, err := b.checkLicense(r)
	if err != nil {
		return err
	}
	if b.agent.Member() == nil {
		if err := b.checkLocal(r, 0); err != nil {
			return err
		}
		b.proceed(Creating)
		labels := append(r.labels(), kernel.Label{Name: LabelName, Value: r.Cluster.Name}, kernel.Label{Name: LabelCreated, Value: timestamp()})
		if license.MaxNodes > 0 {
			labels = append(labels, kernel.Label{Name: labelMaxNodes, Value: strconv.Itoa(license.MaxNodes)})
		}
		if r.rackAware() {
			labels = append(labels, kernel.Label{Name: LabelRackAware, Value: "1"})
		}
		if err := b.enter(ctx, r, cluster.Entry{Labels: labels, Unfinished: CreateCluster}); err != nil {
			return err
		}
	}
	if err := b.setAdministrator(ctx, r); err != nil {
		return err
	}
	return b.complete(ctx)
}

// enter makes this node a member.
func (b *Bootstrap) enter(ctx context.Context, r *Request, e cluster.Entry) error {
	e.Timeout, e.Persistent, e.Ephemeral, e.Replaces = actionTimeout, r.Node.Paths.Persistent, r.Node.Paths.Ephemeral, r.Node.Identity.UID
	_, err := b.agent.Enter(ctx, e)
	return err
}

// complete waits until this node serves, and notes that its cluster lacks nothing any more.
func (b *Bootstrap) complete(ctx context.Context) error {
	if err := b.waitReady(ctx); err != nil {
		return err
	}
	return b.agent.DataDir().SetUnfinished("")
}

// labels are those of this node. Their member only has to differ from 0.
func (r *Request) labels() (list []kernel.Label) {
	id := &r.Node.Identity
	external := slices.DeleteFunc(slices.Clone(id.ExternalAddr), func(addr string) bool { return addr == "" })
	for _, l := range []kernel.Label{{Member: 1, Name: kernel.LabelRack, Value: id.RackID}, {Member: 1, Name: LabelExternal, Value: strings.Join(external, ",")}} {
		if l.Value != "" {
			list = append(list, l)
		}
	}
	return list
}

// setAdministrator gives a new cluster its first user, and switches authentication on. The store needs a user root for
// that. If it is not the administrator, nobody knows its password, until the administrator sets one.
func (b *Bootstrap) setAdministrator(ctx context.Context, r *Request) error {
	nowhere := fair.Client{}
	hash, err := b.passwords.Hash(r.Credentials.Password, nowhere)
	if err != nil {
		return err
	}
	unknown, err := b.passwords.Hash(rand.Text(), nowhere)
	if err != nil {
		return err
	}
	member := b.agent.Member().Replica()
	return retry(ctx, func(ctx context.Context) error {
		return addAdministrator(ctx, member, r.Credentials.Username, hash, unknown)
	})
}

func addAdministrator(ctx context.Context, r *replica.Replica, name, hash, unknown string) error {
	view, err := r.Linearizable(ctx)
	if err != nil {
		return err
	}
	if view.Access.Enabled {
		return nil // an attempt whose outcome was unknown has succeeded
	}
	roles := []string{kernel.RootName}
	next := view.Access.WithUser(kernel.User{Name: name, Password: hash, Roles: roles})
	if next.User(kernel.RootName) == nil {
		next = next.WithUser(kernel.User{Name: kernel.RootName, Password: unknown, Roles: roles})
	}
	next.Enabled = true
	result, err := r.Propose(ctx, next.Replace())
	if err == nil && result.Err != nil {
		err = result.Err
	}
	return err
}

// join makes this node a member of the cluster that the request names.
func (b *Bootstrap) join(ctx context.Context, r *Request) error {
	through, err := b.checkJoin(ctx, r)
	if err != nil {
		return err
	}
	b.proceed(Joining)
	if err := b.enter(ctx, r, cluster.Entry{Through: through, Credential: r.credential(), Labels: r.labels()}); err != nil {
		return err
	}
	return b.waitReady(ctx)
}

// waitReady waits until this node serves reads and writes. It may have to copy a large state.
func (b *Bootstrap) waitReady(ctx context.Context) error {
	for b.node.CheckReady() != nil {
		if !wait(ctx, time.Second/10) {
			return ctx.Err()
		}
	}
	return nil
}

// retry repeats what can be repeated until it succeeds, for up to actionTimeout.
func retry(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()
	for {
		if err := do(ctx); err == nil || !wait(ctx, time.Second/10) {
			return err
		}
	}
}

// wait returns false if ctx ends meanwhile.
func wait(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
