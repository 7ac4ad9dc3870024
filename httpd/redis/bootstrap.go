package redis

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/credentials"
	"holdfast/kernel"
	"holdfast/node/cluster"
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
	createCluster  = "create_cluster"
	joinCluster    = "join_cluster"
	recoverCluster = "recover_cluster"
)

// action is what a node can be told to do. check finds what is wrong, and changes nothing.
type action struct {
	run, check func(*Bootstrap, context.Context, *request) error
}

var actions = map[string]action{
	createCluster: {(*Bootstrap).create, func(b *Bootstrap, _ context.Context, r *request) error {
		_, err := b.checkLicense(r)
		return errors.Join(err, b.checkHere(r, 0))
	}},
	joinCluster: {(*Bootstrap).join, func(b *Bootstrap, ctx context.Context, r *request) error {
		_, err := b.checkJoin(ctx, r)
		return err
	}},
	recoverCluster: {(*Bootstrap).recoverCluster, func(b *Bootstrap, ctx context.Context, r *request) error {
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

// Bootstrap makes a node a member of a cluster when it is told to. Its fields are not changed after its first use.
type Bootstrap struct {
	Config
	Agent *cluster.Agent
	Users *credentials.Checker
	// Health returns the health of the cluster, and NotReady why this node does not serve, or "".
	Health   func() replica.Health
	NotReady func() string
	// Restore replaces the store by that of an archive.
	Restore func(path string) error
	// OverTLS reports whether a request arrived over TLS.
	OverTLS func(*fasthttp.RequestCtx) bool
	// Version is that of the program.
	Version string
	Logf    func(format string, args ...any)

	mu   sync.Mutex
	last Status
	// validating is held by the one validation that runs.
	validating sync.Mutex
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
	s, m := b.last, b.Agent.Member()
	if s.State == "" {
		s.State = Idle
	}
	if s.State != Idle && s.State != Failed || m == nil {
		return s
	}
	lacking, _ := b.unfinished(m.Replica())
	switch {
	case lacking == "" && s.State == Failed && b.NotReady() != "":
		return s // it is a member that has not caught up
	case lacking == "":
		return Status{State: Completed} // it joined in another way, or before its last start
	case s.State == Idle:
		p := failed(InternalError, nil, "this node stopped before it finished setting up the new cluster; retry the %s request", lacking)
		s.State, s.Code, s.Details = Failed, p.Code, p.Details
	}
	return s
}

// unfinished returns the action that has made the cluster of this node and not completed it, or "", and the path from which it
// recovers. Only that one may go on, and only while everybody may manage the cluster anyway.
func (b *Bootstrap) unfinished(r *replica.Replica) (action, from string) {
	action, from, _ = strings.Cut(b.Agent.Unfinished(), " ")
	switch {
	case action == "" || !r.Access().Enabled:
		return action, from
	case r.Applied().Access.Enabled: // and not only in an entry that may be lost
		_ = b.Agent.SetUnfinished("") // else the next call tries again
	}
	return "", ""
}

// actionTime limits how long an action waits for a cluster that does not answer.
const actionTime = 2 * time.Minute

// start begins an action, unless another one runs or this node has a cluster.
func (b *Bootstrap) start(action string, body []byte, overTLS bool) (refused *Problem, busy bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s := b.status().State; s != Idle && s != Failed {
		return nil, true
	}
	if m := b.Agent.Member(); m != nil {
		if lacking, _ := b.unfinished(m.Replica()); lacking != action {
			return nil, true
		}
	}
	b.last = Status{State: Initiated, StartTime: timestamp()}
	r, warnings, refused := parseRequest(action, body)
	b.last.Warnings = warnings
	if refused != nil {
		b.end(refused)
		return refused, false
	}
	r.overTLS = overTLS
	b.Agent.Go(func(ctx context.Context) { b.run(ctx, action, r) })
	return nil, false
}

func (b *Bootstrap) run(ctx context.Context, action string, r *request) {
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
		b.Logf("bootstrap: completed")
		return
	}
	b.last.State, b.last.Code, b.last.Details = Failed, p.Code, p.Details
	b.Logf("bootstrap: %v", p)
}

func timestamp() string { return time.Now().UTC().Format(time.RFC3339) }

// create makes a new cluster of this node, with an administrator. An earlier attempt may have made the cluster.
func (b *Bootstrap) create(ctx context.Context, r *request) error {
	license, err := b.checkLicense(r)
	if err != nil {
		return err
	}
	if b.Agent.Member() == nil {
		if err := b.checkHere(r, 0); err != nil {
			return err
		}
		b.proceed(Creating)
		labels := append(r.labels(), kernel.Label{Name: labelName, Value: r.Cluster.Name}, kernel.Label{Name: labelCreated, Value: timestamp()})
		if license.MaxNodes > 0 {
			labels = append(labels, kernel.Label{Name: labelMaxNodes, Value: strconv.Itoa(license.MaxNodes)})
		}
		if r.rackAware() {
			labels = append(labels, kernel.Label{Name: labelRackAware, Value: "1"})
		}
		if err := b.enter(ctx, r, cluster.Entry{Labels: labels, Unfinished: createCluster}); err != nil {
			return err
		}
	}
	if err := b.setAdministrator(ctx, r); err != nil {
		return err
	}
	return b.complete(ctx)
}

// enter makes this node a member.
func (b *Bootstrap) enter(ctx context.Context, r *request, e cluster.Entry) error {
	e.Timeout, e.Persistent, e.Ephemeral, e.Replaces = actionTime, r.Node.Paths.Persistent, r.Node.Paths.Ephemeral, r.Node.Identity.UID
	_, err := b.Agent.Enter(ctx, e)
	return err
}

// complete waits until this node serves, and notes that its cluster lacks nothing any more.
func (b *Bootstrap) complete(ctx context.Context) error {
	if err := b.waitReady(ctx); err != nil {
		return err
	}
	return b.Agent.SetUnfinished("")
}

// labels are those of this node. Their member only has to differ from 0.
func (r *request) labels() (list []kernel.Label) {
	id := &r.Node.Identity
	external := slices.DeleteFunc(slices.Clone(id.ExternalAddr), func(addr string) bool { return addr == "" })
	for _, l := range []kernel.Label{{Member: 1, Name: kernel.LabelRack, Value: id.RackID}, {Member: 1, Name: labelExternal, Value: strings.Join(external, ",")}} {
		if l.Value != "" {
			list = append(list, l)
		}
	}
	return list
}

// setAdministrator gives a new cluster its first user, and switches authentication on. The store needs a user root for
// that. If it is not the administrator, nobody knows its password, until the administrator sets one.
func (b *Bootstrap) setAdministrator(ctx context.Context, r *request) error {
	nowhere := fair.Client{}
	hash, err := b.Users.Hash(r.Credentials.Password, nowhere)
	if err != nil {
		return err
	}
	unknown, err := b.Users.Hash(rand.Text(), nowhere)
	if err != nil {
		return err
	}
	member := b.Agent.Member().Replica()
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
	answer, err := r.Propose(ctx, next.Replace())
	if err == nil && answer.Err != nil {
		err = answer.Err
	}
	return err
}

// join makes this node a member of the cluster that the request names.
func (b *Bootstrap) join(ctx context.Context, r *request) error {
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
	for b.NotReady() != "" {
		if !wait(ctx, time.Second/10) {
			return ctx.Err()
		}
	}
	return nil
}

// retry repeats what can be repeated until it succeeds, for up to actionTime.
func retry(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, actionTime)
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
