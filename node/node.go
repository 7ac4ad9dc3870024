package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/fair"
	"holdfast/node/auth"
	"holdfast/node/bootstrap"
	"holdfast/node/health"
	"holdfast/node/internal/cluster"
	"holdfast/node/internal/declared"
	"holdfast/node/internal/replica"
	"holdfast/node/keystore"
	"holdfast/node/load"
	"holdfast/transport"
)

// EtcdVersion is the etcd release that the APIs report. Clients use it to decide which v3 features are available.
const EtcdVersion = "3.7.4"

// Errors returned by [Node.Start] and [Node.Err], wrapped with advice for the operator. See also the errors about a
// data directory, such as [ErrDamaged].
var (
	// ErrBootstrapped means that this member has lost its log: its peers report that it has run before.
	ErrBootstrapped = cluster.ErrBootstrapped
	// ErrUnverified means that the peers cannot confirm whether this member has run before.
	ErrUnverified = cluster.ErrUnverified
	// ErrNotMember means that this member is not in the cluster's member table.
	ErrNotMember = cluster.ErrNotMember
	// ErrOtherMember means that the data directory belongs to another member of the same cluster.
	ErrOtherMember = cluster.ErrOtherMember
	// ErrSelfRemoved means that this member was permanently removed from its cluster.
	ErrSelfRemoved = replica.ErrRemoved
	// ErrSuperseded means that this member has stopped in favor of another cluster: one that was recovered from its
	// own, or the one to which it belonged before it lost its data. It cannot start again without a [Recovery].
	ErrSuperseded = cluster.ErrSuperseded
	// ErrCopy means that this node has a new peer address, and has found a process with its member ID at the registered
	// address. Later starts at a new address fail too, until a [Recovery] or the step that the message describes.
	ErrCopy = cluster.ErrCopy
	// ErrOpenMember means that this member has run alone without authentication, although Config.BootstrapExpect and
	// Config.InitialRootPassword or Config.UsersFile now describe a new cluster that has it.
	ErrOpenMember = cluster.ErrOpenMember
)

// State is the stage of a node's life cycle. States are bits, so that they can be combined into a set.
type State uint8

const (
	Starting    State = 1 << iota // Start has not returned yet
	Idle                          // a server that does not belong to a cluster yet
	ClientAgent                   // stores no data, and proxies requests to members
	Joined                        // a member of a cluster
)

// Node is one process of a cluster. Its methods are safe for concurrent use. Unless documented otherwise, methods that
// query or change cluster membership must not be called while the node is [Starting].
type Node struct {
	cfg       Config
	passwords *auth.Checker
	manager   *cluster.Manager
	bootstrap *bootstrap.Bootstrap // nil on a client agent
	started   atomic.Bool          // set once manager and bootstrap are initialized
	member    atomic.Pointer[Member]
	joined    chan struct{}

	done    context.Context // its cause is the result of Err
	finish  context.CancelCauseFunc
	ctx     context.Context // used by the workers; canceled by Close
	cancel  context.CancelFunc
	workers sync.WaitGroup
	closed  atomic.Bool
}

// New returns a node that is [Starting]. It can report its health while Start reads the disk.
func New(cfg Config) *Node {
	if cfg.Secrets == nil {
		cfg.Secrets = keystore.New(keystore.KeyFile(cfg.DataDir))
	}
	if cfg.Network == nil {
		cfg.Network = transport.TCP()
	}
	if cfg.LookupHost == nil && cfg.Network == transport.TCP() {
		cfg.LookupHost = net.DefaultResolver.LookupHost
	}
	cfg.V3Limits = cfg.V3Limits.OrDefault()
	cfg.LoginTimeout = cmp.Or(cfg.LoginTimeout, DefaultLoginTimeout)
	if cfg.Schedule.Location != "" {
		cfg.Schedule.Build = strings.TrimSpace(cfg.Build + " " + cfg.Revision)
		cfg.SnapshotLocation = cfg.Schedule.PublishedLocation()
		cfg.SnapshotEncrypted = cfg.Schedule.Keys != nil
		cfg.SnapshotInterval = cfg.Schedule.Interval
		cfg.SnapshotLogInterval = cfg.Schedule.LogInterval
		cfg.SnapshotRetain = min(cmp.Or(cfg.Schedule.Retain, health.RetainAll), health.RetainAll)
	}
	cfg.Replica.Meter = load.NewMeter()
	n := &Node{cfg: cfg, passwords: auth.NewChecker(cfg.BcryptCost), joined: make(chan struct{})}
	if cfg.UsersFile != "" {
		n.cfg.Users = declared.Open(cfg.UsersFile, n.passwords)
	}
	n.done, n.finish = context.WithCancelCause(context.Background())
	n.ctx, n.cancel = context.WithCancel(context.Background())
	return n
}

// Start loads the data directory, opens the peer port and starts cluster discovery. It does not wait for a leader, and
// ctx applies only to startup. After an error the node cannot be used, and need not be closed.
func (n *Node) Start(ctx context.Context) (err error) {
	cfg := n.cfg.Config
	if len(cfg.ListenPeer) == 0 || len(cfg.PeerURLs) == 0 {
		return errors.New("node: Config.ListenPeer and Config.PeerURLs are required; holdfast.Start provides defaults")
	}
	if n.cfg.InitialRootPassword != "" && n.cfg.UsersFile != "" {
		return errors.New("node: Config.InitialRootPassword cannot be combined with Config.UsersFile")
	}
	cfg.Replica.ListLocation = n.listLocation
	cfg.Replica.Backup = n.backupStatus
	cfg.Backup = backupLocation(n.cfg.Schedule)
	cfg.Log = n.cfg.Log.Module("cluster")
	cfg.Replica.Warnings = n.Warnings
	if schedule := &n.cfg.Schedule; schedule.Location != "" {
		cfg.CheckNoBackup = schedule.CheckNoBackup
	}
	if password := n.cfg.InitialRootPassword; password != "" {
		if cfg.InitialRootHash, err = n.passwords.HashTruncated(password, fair.Client{}); err != nil {
			return fmt.Errorf("initial root password: %w", err)
		}
		n.cfg.InitialRootHash = cfg.InitialRootHash
		if cfg.JoinCredential.Authorization == "" {
			cfg.JoinCredential = cluster.RootCredential(password)
		}
	}
	if n.cfg.InitialData != nil {
		cfg.LoadInitialData = n.loadInitialData
	}
	cfg.Fatal = func(err error) {
		if n.cfg.Fatal == nil || errors.Is(err, ErrSelfRemoved) || errors.Is(err, ErrSuperseded) { // shut down gracefully
			n.finish(err)
		} else {
			n.cfg.Fatal(err)
		}
	}
	if n.manager, err = cluster.StartManager(ctx, cfg); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return cmp.Or(n.manager.Close(), ctx.Err())
	}
	if cfg.Mode != cluster.Client {
		n.bootstrap = bootstrap.New(n.cfg.Checks, n.manager, n.passwords, bootstrapTarget{Node: n},
			n.cfg.Log.Module("bootstrap"))
	}
	if m := n.manager.Member(); m != nil {
		n.setMember(m)
	}
	n.started.Store(true)
	n.workers.Go(n.supervise)
	if cfg.Users != nil {
		go cfg.Users.Watch(n.ctx, n.cfg.Log.Module("auth")) // Close does not wait, because a read may hang
	}
	return nil
}

// supervise runs Manager.Wait, which starts the member once an idle server is admitted. It then closes Done when the
// node leaves its cluster.
func (n *Node) supervise() {
	if n.Member() == nil {
		member, err := n.manager.Wait(n.ctx)
		if err != nil {
			n.finish(err)
		} else if member != nil { // nil if the node leaves or is closed first
			n.setMember(member)
		}
	}

	select {
	case <-n.manager.Done():
		n.finish(nil)
	case <-n.ctx.Done():
	}
}

// setMember publishes the member and starts its background workers.
func (n *Node) setMember(joined *cluster.Member) {
	m := newMember(n, joined, n.manager.DataDir().TempPath())
	n.cfg.Secrets.SetReplica(m.replica)
	n.member.Store(m)
	close(n.joined)
	// Close does not wait for these workers, because they may be blocked on backup storage.
	go m.runRestoreJobs(n.ctx)
	go n.cfg.Secrets.CheckAtStart(n.cfg.Log)
	if m.schedule != nil {
		go m.schedule.Run(n.ctx)
	}
}

// Close stops the node and closes its files. It does not remove the member from the cluster; see [Node.Leave].
// Subsequent calls do nothing. It must not be called while Start is running; cancel Start's context instead.
func (n *Node) Close() error {
	n.cancel()
	n.workers.Wait()
	n.finish(nil)
	if !n.started.Load() || n.closed.Swap(true) {
		return nil
	}
	if m := n.Member(); m != nil && m.schedule != nil {
		m.schedule.AwaitLastUpload()
	}
	return n.manager.Close()
}

// Done returns a channel that is closed when the node has left its cluster, was removed, has failed, or is closed. The
// caller should then call Close.
func (n *Node) Done() <-chan struct{} { return n.done.Done() }

// Err returns the error that closed Done. It returns nil if the node left its cluster or is still running.
func (n *Node) Err() error {
	if err := context.Cause(n.done); err != context.Canceled { // a failure may wrap it
		return err
	}
	return nil
}

// State returns the current stage of the node's life cycle.
func (n *Node) State() State {
	switch {
	case !n.started.Load():
		return Starting
	case n.cfg.Mode == cluster.Client:
		return ClientAgent
	case n.Member() == nil:
		return Idle
	}
	return Joined
}

// Member returns the node's member, or nil if it has none yet. It may be called in any state.
func (n *Node) Member() *Member { return n.member.Load() }

// Joined returns a channel that is closed once [Node.Member] is non-nil. It is never closed on a client agent.
func (n *Node) Joined() <-chan struct{} { return n.joined }

// Bootstrap returns the state machine that creates, joins or recovers a cluster on request. It returns nil while the
// node is starting, and on a client agent.
func (n *Node) Bootstrap() *bootstrap.Bootstrap {
	if !n.started.Load() {
		return nil
	}
	return n.bootstrap
}

// Build returns the version of the program and the commit from which it was built. It may be called in any state.
func (n *Node) Build() (version, revision string) { return n.cfg.Build, n.cfg.Revision }

// RequestTimeout returns how long an operation waits for the leader, which grows while members are slow. It may be
// called in any state.
func (n *Node) RequestTimeout() time.Duration {
	if m := n.Member(); m != nil {
		return m.replica.RequestTimeout()
	}
	return n.cfg.Replica.RequestTimeout()
}
