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

// State is a node's bootstrap state.
type State string

// Bootstrap states.
const (
	Idle       State = "idle"
	Initiated  State = "initiated"
	Creating   State = "creating_cluster"
	Recovering State = "recovering_cluster"
	Joining    State = "joining_cluster"
	Failed     State = "error"
	Completed  State = "completed"
)

// Bootstrap actions.
const (
	CreateCluster  = "create_cluster"
	JoinCluster    = "join_cluster"
	RecoverCluster = "recover_cluster"
)

// action implements a bootstrap action. check validates a request without side effects.
type action struct {
	run, check func(*Bootstrap, context.Context, *Request) error
}

var actions = map[string]action{
	CreateCluster: {run: (*Bootstrap).create, check: func(b *Bootstrap, _ context.Context, r *Request) error {
		_, err := b.checkLicense(r)
		return errors.Join(err, b.checkLocal(r, 0))
	}},
	JoinCluster: {run: (*Bootstrap).join, check: func(b *Bootstrap, ctx context.Context, r *Request) error {
		_, err := b.checkJoin(ctx, r)
		return err
	}},
	RecoverCluster: {run: (*Bootstrap).recoverCluster, check: func(b *Bootstrap, ctx context.Context, r *Request) error {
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

// Config configures a Bootstrap.
type Config struct {
	// Host describes the machine. If it is nil, only the CPU count is reported.
	Host Host
	// MaxClockOffset is the maximum clock offset between a joining node and the cluster. Default: 10s.
	MaxClockOffset time.Duration
	// Settings holds the flag values that must be equal on all nodes, keyed by flag name.
	Settings map[string]string
	// SocketDir must match the cluster's socket directory if both are set.
	SocketDir string
	// LicenseKey verifies licenses. If it is nil, licenses are ignored.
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
	// RestoreFile replaces the contents of the store with the archive at path.
	RestoreFile(path string) error
}

// Bootstrap is the bootstrap state machine of a server. Its methods are safe for concurrent use.
type Bootstrap struct {
	Config
	manager   *cluster.Manager
	passwords *auth.Checker
	node      Node
	log       *logs.Logger

	mu   sync.Mutex
	last Status
	// validating is held while a validation runs.
	validating sync.Mutex
}

// New returns a server's bootstrap state machine and configures manager to accept joins with credentials.
func New(cfg Config, manager *cluster.Manager, passwords *auth.Checker, node Node, log *logs.Logger) *Bootstrap {
	b := &Bootstrap{Config: cfg, manager: manager, passwords: passwords, node: node, log: log}
	manager.HandleJoins(b)
	return b
}

// AuthorizeJoin implements [cluster.JoinHandler]. It verifies a joining server's credentials, subject to the same
// limits as client credentials.
func (b *Bootstrap) AuthorizeJoin(
	a *kernel.Access, authorization []byte, from net.Addr,
) (func(*kernel.Access) bool, error) {
	who, err := b.passwords.Identify(a, authorization, fair.ClientAt(from))
	isRoot := func(a *kernel.Access) bool { return slices.Contains(who.Roles(a), kernel.RootName) }
	if errors.Is(err, auth.ErrWrong) || err == nil && !isRoot(a) {
		err = replica.ErrForbidden
	}
	return isRoot, err
}

// Status returns this node's bootstrap state and the result of the last action.
func (b *Bootstrap) Status() Status {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.status()
}

// InProgress reports whether this node is creating or recovering a cluster. The cluster's users may not exist yet.
func (b *Bootstrap) InProgress() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.last.State == Creating || b.last.State == Recovering
}

// status returns the state of this node. The caller must hold b.mu.
func (b *Bootstrap) status() Status {
	s := b.last
	m := b.manager.Member()
	if s.State == "" {
		s.State = Idle
	}
	if s.State != Idle && s.State != Failed || m == nil {
		return s
	}
	lacking, _ := b.unfinished(m.Replica())
	switch {
	case lacking == "" && s.State == Failed && b.node.CheckReady() != nil:
		return s // the node is a member but has not caught up
	case lacking == "":
		return Status{State: Completed} // the node joined by another method or before a restart
	case s.State == Idle:
		p := NewProblem(InternalError, nil,
			"this node stopped before it finished setting up the new cluster; retry the %s request", lacking)
		s.State = Failed
		s.Code = p.Code
		s.Details = p.Details
	}
	return s
}

// unfinished returns the action that created this node's cluster but did not complete, if any, and its recovery path.
// Only that action can be resumed, and only while authentication is disabled.
func (b *Bootstrap) unfinished(r *replica.Replica) (action, from string) {
	action, from, _ = strings.Cut(b.manager.DataDir().Unfinished(), " ")
	switch {
	case action == "" || !r.Access().Enabled:
		return action, from
	case r.Applied().Access.Enabled: // authentication is enabled, so the setup is complete
		_ = b.manager.DataDir().SetUnfinished("") // on failure, the next call retries
	}
	return "", ""
}

// actionTimeout limits how long an action waits for an unresponsive cluster.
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
	if action, _, _ := strings.Cut(b.manager.DataDir().Unfinished(), " "); action != "" && state == Failed {
		return ConflictError("this node has not finished setting up its cluster; the only allowed action is " + action)
	}
	return ConflictError("this node's bootstrap state is " + state +
		"; a bootstrap can start only in the idle or error state")
}

// checkJoinList prevents a server that was started with a join list from creating a second cluster.
func (b *Bootstrap) checkJoinList(action string) error {
	if action != JoinCluster && b.manager.JoinsAtStart() && b.manager.Member() == nil {
		return ConflictError(
			"this server is already configured to join a cluster; restart it without --join and --retry-join")
	}
	return nil
}

// Parser parses a request and validates it with [Request.Check]. It returns the request or a problem, and any warnings.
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
	if m := b.manager.Member(); m != nil {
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
	b.manager.Go(func(ctx context.Context) { b.run(ctx, action, r) })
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
	s.EndTime = timestamp()
	if problem != nil {
		s.State = Failed
		s.Code = problem.Code
		s.Details = problem.Details
	}
	return s, nil
}

func (b *Bootstrap) run(ctx context.Context, action string, r *Request) {
	err := actions[action].run(b, ctx, r)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.end(problemOf(err))
}

// proceed advances the status from Initiated to s once all checks have passed.
func (b *Bootstrap) proceed(s State) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.last.State = s
}

// end records the final state. The caller must hold b.mu.
func (b *Bootstrap) end(p *Problem) {
	b.last.State = Completed
	b.last.EndTime = timestamp()
	if p == nil {
		b.log.Infof("bootstrap: completed")
		return
	}
	b.last.State = Failed
	b.last.Code = p.Code
	b.last.Details = p.Details
	b.log.Infof("bootstrap: %v", p)
}

func timestamp() string { return time.Now().UTC().Format(time.RFC3339) }

// create creates a single-node cluster and its administrator. The cluster may already exist from an earlier attempt.
func (b *Bootstrap) create(ctx context.Context, r *Request) error {
	license, err := b.checkLicense(r)
	if err != nil {
		return err
	}
	if b.manager.Member() == nil {
		if err := b.checkLocal(r, 0); err != nil {
			return err
		}
		b.proceed(Creating)
		labels := append(r.labels(), kernel.Label{Name: LabelName, Value: r.Cluster.Name}, kernel.Label{
			Name:  LabelCreated,
			Value: timestamp(),
		})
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

// enter creates, joins or recovers a cluster as described by e.
func (b *Bootstrap) enter(ctx context.Context, r *Request, e cluster.Entry) error {
	e.Timeout = actionTimeout
	e.Persistent = r.Node.Paths.Persistent
	e.Ephemeral = r.Node.Paths.Ephemeral
	e.Replaces = r.Node.Identity.UID
	_, err := b.manager.Enter(ctx, e)
	return err
}

// complete waits until this node is ready and then clears the unfinished marker.
func (b *Bootstrap) complete(ctx context.Context) error {
	if err := b.waitReady(ctx); err != nil {
		return err
	}
	return b.manager.DataDir().SetUnfinished("")
}

// labels returns the rack and external address labels for this node. Their Member field is a nonzero placeholder for
// the member ID, which is not known yet.
func (r *Request) labels() (list []kernel.Label) {
	id := &r.Node.Identity
	external := slices.DeleteFunc(slices.Clone(id.ExternalAddr), func(addr string) bool { return addr == "" })
	for _, l := range []kernel.Label{
		{Member: 1, Name: kernel.LabelRack, Value: id.RackID},
		{Member: 1, Name: LabelExternal, Value: strings.Join(external, ",")},
	} {
		if l.Value != "" {
			list = append(list, l)
		}
	}
	return list
}

// setAdministrator creates a new cluster's first user and enables authentication, which requires a root user. If the
// administrator has a different name, root is created with a random password.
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
	member := b.manager.Member().Replica()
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
		return nil // an earlier attempt with an unknown outcome succeeded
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

// join adds this node to the cluster specified in the request.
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

// waitReady waits until this node serves reads and writes, which may require copying a large state.
func (b *Bootstrap) waitReady(ctx context.Context) error {
	for b.node.CheckReady() != nil {
		if !wait(ctx, time.Second/10) {
			return ctx.Err()
		}
	}
	return nil
}

// retry calls do until it succeeds or actionTimeout expires. do must be idempotent.
func retry(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()
	for {
		if err := do(ctx); err == nil || !wait(ctx, time.Second/10) {
			return err
		}
	}
}

// wait sleeps for d. It returns false if ctx is done first.
func wait(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
