package bootstrap

import (
	"context"
	"crypto/ed25519"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/internal/fair"
	"holdfast/internal/logs"
	"holdfast/kernel/access"
	"holdfast/node/auth"
	"holdfast/node/health"
	"holdfast/node/internal/cluster"
	"holdfast/node/internal/replica"
	"holdfast/transport/latency"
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
	// DiskBytes returns the disk space that the node's log and snapshots need for a state of the given size.
	DiskBytes(stateBytes uint64) uint64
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
// limits as client credentials. The returned function reports whether they still have the root role in a later state.
func (b *Bootstrap) AuthorizeJoin(
	a *access.Access, authorization []byte, from net.Addr,
) (func(*access.Access) bool, error) {
	who, err := b.passwords.Identify(a, authorization, fair.ClientAt(from))
	isRoot := func(a *access.Access) bool { return slices.Contains(who.Roles(a), access.RootName) }
	switch {
	case errors.Is(err, auth.ErrWrong):
		return isRoot, replica.ErrForbidden
	case err != nil:
		return isRoot, err
	case !isRoot(a):
		return isRoot, replica.ErrForbidden
	}
	return isRoot, nil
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

// status returns the result of the last action, corrected for what the node's membership and data directory show. The
// caller must hold b.mu.
func (b *Bootstrap) status() Status {
	current := b.last
	member := b.manager.Member()
	if current.State == "" {
		current.State = Idle
	}
	if current.State.Active() || member == nil {
		return current
	}
	unfinished, _ := b.unfinishedAction(member.Replica())
	switch {
	case unfinished == "" && current.State == Failed && b.node.CheckReady() != nil:
		return current // the node is a member but has not caught up
	case unfinished == "":
		return Status{State: Completed} // the node joined by another method or before a restart
	case current.State == Idle:
		problem := NewProblem(InternalError, nil,
			"this node stopped before it finished setting up the new cluster; retry the %s request", unfinished)
		current.State = Failed
		current.Code = problem.Code
		current.Details = problem.Details
	}
	return current
}

// unfinishedAction returns the action that created this node's cluster but did not complete, if any, and its recovery
// path. Only that action can be resumed, and only while authentication is disabled. Once authentication is enabled, it
// clears the record of the action in the data directory.
func (b *Bootstrap) unfinishedAction(r *replica.Replica) (action, from string) {
	action, from, _ = strings.Cut(b.manager.DataDir().Unfinished(), " ")
	switch {
	case action == "" || !r.Access().Enabled:
		return action, from
	case r.Applied().Access.Enabled: // authentication is enabled, so the setup is complete
		_ = b.manager.DataDir().SetUnfinished("") // on failure, the next call retries
	}
	return "", ""
}

// pollInterval is the delay between checks or retries within an action.
const pollInterval = 100 * time.Millisecond

// actionTimeout limits how long an action waits for an unresponsive cluster.
const actionTimeout = 2 * time.Minute

// IsAction reports whether name is CreateCluster, JoinCluster or RecoverCluster.
func IsAction(name string) bool {
	return name == CreateCluster || name == JoinCluster || name == RecoverCluster
}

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
	unfinished := b.manager.DataDir().Unfinished()
	action, _, _ := strings.Cut(unfinished, " ")
	if action != "" && state == Failed {
		return ConflictError("this node has not finished setting up its cluster; the only allowed action is " + action)
	}
	return ConflictError("this node's bootstrap state is " + state +
		"; a bootstrap can start only in the idle or error state")
}

// checkFlags returns an error if the server's flags do not allow it to create or recover a cluster on request.
func (b *Bootstrap) checkFlags(action string) error {
	switch {
	case action == JoinCluster:
	case b.manager.Config().LoadInitialData != nil:
		return ConflictError("this server has --initial-snapshot or --initial-backup, whose users and data would replace those of the request; " +
			"start the servers with --bootstrap-expect instead")
	case b.manager.Config().ExpectsAuth():
		return ConflictError("this server has " + b.manager.Config().AuthFlag() + ", so an unauthenticated request cannot choose the " +
			"administrator of its cluster; restart it without that flag, or create the cluster with --bootstrap-expect")
	case b.manager.JoinsAtStart() && b.manager.Member() == nil: // it would create a second cluster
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
	if err := b.checkFlags(action); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	state := b.status().State
	if state.Active() {
		return b.conflict(state)
	}
	if member := b.manager.Member(); member != nil {
		// A node that already has a cluster may only resume the action that created it.
		if unfinished, _ := b.unfinishedAction(member.Replica()); unfinished != action {
			return b.conflict(state)
		}
	}
	request, warnings, problem := parse()
	b.last = Status{State: Initiated, StartTime: timestamp(), Warnings: warnings}
	if problem != nil {
		b.finish(problem)
		return problem
	}
	b.manager.Go(func(ctx context.Context) { b.run(ctx, action, request) })
	return nil
}

// Validate runs the checks of an action without changing anything. If one fails, the state in the result is Failed. The
// error is a ConflictError or ErrValidating.
func (b *Bootstrap) Validate(action string, parse Parser) (Status, error) {
	if err := b.checkFlags(action); err != nil {
		return Status{}, err
	}
	if state := b.Status().State; state.Active() {
		return Status{}, b.conflict(state)
	}
	if !b.validating.TryLock() {
		return Status{}, ErrValidating
	}
	defer b.validating.Unlock()
	ctx, cancel := latency.WithTimeout(context.Background(), validateTimeout)
	defer cancel()
	request, warnings, problem := parse()
	result := Status{State: Idle, StartTime: timestamp(), Warnings: warnings}
	if problem == nil {
		problem = problemOf(b.check(ctx, action, request))
	}
	result.EndTime = timestamp()
	if problem != nil {
		result.State = Failed
		result.Code = problem.Code
		result.Details = problem.Details
	}
	return result, nil
}

// check runs the checks of an action. It has no side effects.
func (b *Bootstrap) check(ctx context.Context, action string, r *Request) error {
	switch action {
	case CreateCluster:
		_, err := b.checkLicense(r)
		return errors.Join(err, b.checkLocal(r, 0))
	case JoinCluster:
		_, err := b.checkJoin(ctx, r)
		return err
	case RecoverCluster:
		source, err := b.openRecoverySource(ctx, r)
		if err != nil {
			return err
		}
		return source.close()
	}
	return errUnknownAction
}

var errUnknownAction = errors.New("unknown bootstrap action")

// run runs an action and records its result.
func (b *Bootstrap) run(ctx context.Context, action string, r *Request) {
	var err error
	switch action {
	case CreateCluster:
		err = b.create(ctx, r)
	case JoinCluster:
		err = b.join(ctx, r)
	case RecoverCluster:
		err = b.recoverCluster(ctx, r)
	default:
		err = errUnknownAction
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.finish(problemOf(err))
}

// setState advances the status from Initiated to s once all checks have passed.
func (b *Bootstrap) setState(s State) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.last.State = s
}

// finish records the final state. The caller must hold b.mu.
func (b *Bootstrap) finish(p *Problem) {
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
