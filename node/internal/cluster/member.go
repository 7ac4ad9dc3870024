package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/invariant"
	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/members"
	"holdfast/node/internal/replica"
	"holdfast/transport"
	"holdfast/transport/latency"
)

// Member is a running cluster member. Its replica runs raft.
type Member struct {
	cfg      Config
	id       uint64
	identity *datadir.IdentityFile
	replica  *replica.Replica
	mux      *transport.Mux
	dir      *datadir.Dir
	leaving  atomic.Bool
	failed   atomic.Bool // set by fatal
	// deadServerAfter is the current value of Config.DeadServerAfter.
	deadServerAfter   atomic.Int64
	settingsPublished atomic.Bool   // see SettingsPending
	removed           chan struct{} // closed when a leaving member's removal is complete
	removal           sync.Once
	stop              context.CancelFunc
	wg                sync.WaitGroup
}

// Start starts a new member, or restarts the member in cfg.DataDir. Errors wrap the sentinel errors of this package and
// package wal, and add advice for the operator.
func Start(ctx context.Context, cfg Config) (*Member, error) {
	if err := checkLimits(cfg); err != nil {
		return nil, err
	}
	dir := datadir.New(cfg.DataDir)
	if err := openDataDir(ctx, &cfg, dir); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	if err := forceNewCluster(ctx, cfg, dir); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	mux, err := awaitNoFormerCluster(ctx, &cfg)
	if err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	m, err := startMember(ctx, cfg, dir, mux, nil /* id */)
	if err != nil && mux != nil {
		err = errors.Join(err, mux.Close())
	}
	return m, err
}

// startMember starts a member in an open directory. mux is an already open peer port and id an already assigned
// identity; either may be nil. On failure, the lock is released.
func startMember(
	ctx context.Context, cfg Config, dir *datadir.Dir, mux *transport.Mux, id *datadir.Identity,
) (*Member, error) {
	if len(cfg.Initial) == 0 {
		cfg.Initial = []InitialMember{{Name: cfg.Name, PeerURLs: cfg.PeerURLs}}
	}

	m := &Member{cfg: cfg, dir: dir, mux: mux, removed: make(chan struct{})}
	m.SetDeadServerAfter(cfg.DeadServerAfter)
	if err := m.open(ctx, id); err != nil {
		return nil, errors.Join(err, dir.Close())
	}

	background, cancel := context.WithCancel(context.Background())
	m.stop = cancel
	m.wg.Go(func() {
		in := m.initializer()
		in.setUp(background)
		in.maintainSettings(background)
	})
	if cfg.Existing && cfg.Mode != Server {
		m.wg.Go(func() { m.awaitFirstEntry(background) })
	}
	if m.replica.Roster().Moving() {
		m.wg.Go(func() { m.finishMove(background) })
	}
	return m, nil
}

func (m *Member) initializer() *initializer {
	return &initializer{cfg: &m.cfg, id: m.id, identity: m.identity, replica: m.replica, settingsCommand: m.settingsCommand}
}

// checkLimits returns an error if the name, the URLs or the settings cannot be published.
func checkLimits(cfg Config) error {
	_, err := kernel.AppendCommand(nil, &kernel.AddMember{Member: kernel.Member{
		ID: 1, Name: cfg.Name, PeerURLs: cfg.PeerURLs, ClientURLs: cfg.ClientURLs,
	}})
	if err != nil {
		return fmt.Errorf("start: %w; shorten the name or the URLs", err)
	}
	settings := cfg.settings()
	if _, err := kernel.AppendCommand(nil, new(kernel.PublishSettings(settings))); err != nil {
		return fmt.Errorf("start: invalid settings: %w", err)
	}
	return nil
}

// open starts the replica. It can be repeated safely after an interrupted start. assigned is the identity of a
// formerly idle server, or nil.
func (m *Member) open(ctx context.Context, assigned *datadir.Identity) error {
	addr, err := hostPort(m.cfg.peerURL())
	if err != nil {
		return err
	}
	id, restart, err := identify(ctx, &m.cfg, assigned)
	if err != nil {
		return err
	}
	if id.Removed {
		return m.cfg.errRemoved(id.Member)
	}

	forcedChanged := id.Forced != m.cfg.ForceNewCluster
	id.Forced = m.cfg.ForceNewCluster
	m.id = id.Member
	m.identity = datadir.NewIdentityFile(m.cfg.DataDir, id)
	self := transport.ClusterIdentity{Cluster: id.Cluster, Lineage: id.Lineage, FeatureLevel: kernel.BuildFeatureLevel}
	if m.mux != nil {
		m.mux.SetIdentity(self)
	} else {
		m.mux, err = listenPeer(m.cfg, self)
		if err != nil {
			return err
		}
	}

	// Save a new identity before the log is created. Labels must be saved too, because they are not published yet.
	if !restart || len(id.Labels) > 0 || forcedChanged {
		if err := datadir.SaveIdentity(m.cfg.DataDir, id); err != nil {
			return errors.Join(err, m.mux.Close())
		}
	}

	m.replica, err = replica.Open(m.replicaConfig(id, addr))
	if err != nil {
		return errors.Join(withDamageAdvice(err, m.cfg.DataDir, id, adviceReplace), m.mux.Close())
	}
	if err := m.finishOpen(id, restart); err != nil {
		return errors.Join(err, m.replica.Close())
	}
	return nil
}

// finishOpen runs once the replica has opened its log. It checks the flags against the log, and records in the data
// directory that the log exists. restart reports whether id was loaded from that directory.
func (m *Member) finishOpen(id datadir.Identity, restart bool) error {
	if restart || m.cfg.Mode == Server { // an initial member may have moved since it was chosen
		if err := m.compareFlags(id); err != nil {
			return err
		}
	}

	if !id.LogCreated {
		err := m.identity.Update(func(id *datadir.Identity) {
			id.LogCreated = true
			id.Voters = nil
		})
		if err != nil {
			return err
		}
	}

	// Delete the bootstrap state. If the log were lost later, the server would reuse the member ID in that file and
	// could vote twice in a term.
	if err := datadir.RemoveBootstrapFile(m.cfg.DataDir); err != nil {
		return withDiskAdvice(err)
	}
	return m.dir.LinkMember()
}

// replicaConfig returns the configuration of the replica with the given identity and peer address. The peer port must
// be open.
func (m *Member) replicaConfig(id datadir.Identity, peerAddr string) replica.Config {
	config := m.cfg.Replica
	config.Name = m.cfg.Name
	config.CapacityBytes = uint64(m.cfg.CapacityBytes)
	config.Network = m.cfg.Network
	config.Log = m.cfg.Log.Module("replica")
	config.Dir = datadir.RaftPath(m.cfg.DataDir)
	config.Addr = peerAddr
	config.Mux = m.mux
	config.Fatal = m.fatal
	config.ID = id.Member
	config.ClusterID = id.Cluster
	config.Voters = id.Voters
	for _, initial := range m.cfg.Initial {
		addr, err := hostPort(initial.peerURL())
		if err == nil && addr != peerAddr {
			config.Peers = append(config.Peers, addr)
		}
	}

	config.SaveLineage = func(l kernel.Lineage) error {
		return m.identity.Update(func(id *datadir.Identity) { id.Lineage = l })
	}
	config.HadLog = id.HadLog
	config.SaveHadLog = func(members []uint64) error {
		return m.identity.Update(func(id *datadir.Identity) { id.HadLog = members })
	}
	return config
}

// listenPeer opens the peer ports.
func listenPeer(cfg Config, self transport.ClusterIdentity) (*transport.Mux, error) {
	var ports []net.Listener
	for _, addr := range cfg.ListenPeer {
		port, err := cfg.Network.Listen(addr)
		if err != nil {
			err = fmt.Errorf("peer port: %w; stop the process that is using the port, or choose another port with --listen-peer-urls",
				err)
			for _, opened := range ports {
				err = errors.Join(err, opened.Close())
			}
			return nil, err
		}
		ports = append(ports, port)
	}
	return transport.NewMux(ports[0], self, ports[1:]...), nil
}

// fatal reports an error that stops this member. A removal is also recorded in member/id.
func (m *Member) fatal(err error) {
	m.failed.Store(true)
	if errors.Is(err, replica.ErrRemoved) {
		saveErr := m.identity.Update(func(id *datadir.Identity) { id.Removed = true })
		if m.leaving.Load() && saveErr == nil {
			// This member asked to be removed, so report the success to awaitRemoval instead of failing.
			m.removal.Do(func() { close(m.removed) })
			return
		}
		err = errors.Join(m.cfg.errRemoved(m.id), saveErr)
	}
	m.cfg.Fatal(err)
}

// withDiskAdvice adds advice to an error from a failed or full disk.
func withDiskAdvice(err error) error {
	var pathErr *fs.PathError
	var linkErr *os.LinkError
	fromDisk := errors.As(err, &pathErr) || errors.As(err, &linkErr)
	if !fromDisk {
		return err
	}
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w; make sure that all files in --data-dir are owned by the user that runs holdfast", err)
	}
	return fmt.Errorf(
		"%w; check that the disk is writable and has free space, then restart; see docs/guides/troubleshooting.md",
		err)
}

// ID returns the member ID.
func (m *Member) ID() uint64 { return m.id }

// Replica returns the member's replica.
func (m *Member) Replica() *replica.Replica { return m.replica }

// SetDeadServerAfter changes Config.DeadServerAfter at run time.
func (m *Member) SetDeadServerAfter(limit time.Duration) { m.deadServerAfter.Store(int64(limit)) }

// Close stops the member without removing it from the cluster.
func (m *Member) Close() error {
	m.stop()
	err := m.replica.Close()
	m.wg.Wait()
	invariant.Check(m.verify)
	return errors.Join(err, m.dir.Close())
}

// verify checks that member/id contains what a stopped member needs at its next start, before it replays its log.
func (m *Member) verify() error {
	sent := m.mux.Identity()
	saved := m.identity.Get()
	if saved.Member != m.id || saved.Cluster != sent.Cluster || !saved.LogCreated {
		return fmt.Errorf("member %x of cluster %x: member/id contains %+v", m.id, sent.Cluster, saved)
	}
	if sent.Lineage != (kernel.Lineage{}) && sent.Lineage != saved.Lineage {
		return fmt.Errorf("member %x: peers received lineage %x, but member/id contains %v", m.id, sent.Lineage, saved.Lineage)
	}
	if m.failed.Load() || !m.replica.Synced() {
		return nil // the member may have stopped because it could not save the file
	}
	table, _, _ := m.replica.Cluster()
	for _, k := range table {
		if len(k.ClientURLs) > 0 && !slices.Contains(saved.HadLog, k.ID) {
			return fmt.Errorf("member %x: member/id does not record that member %x has had a log", m.id, k.ID)
		}
	}
	return nil
}

func (m *Member) logf(format string, args ...any) { m.cfg.Log.Infof(format, args...) }

func (m *Member) warnf(format string, args ...any) { m.cfg.Log.Warnf(format, args...) }

// identify returns this member's identity. assigned is the identity of a formerly idle server. If assigned is nil or
// has no member ID, the identity comes from the data directory, flags or peers. restart reports whether it was loaded
// from the directory.
func identify(ctx context.Context, cfg *Config, assigned *datadir.Identity) (id datadir.Identity, restart bool, err error) {
	if assigned != nil && assigned.Member != 0 {
		return *assigned, false, nil
	}
	// On a restart, the bootstrap flags are ignored; see compareFlags.
	id, restart, err = datadir.LoadIdentity(cfg.DataDir)
	if err != nil {
		return id, false, err
	}

	if restart {
		if id.Recovering {
			return id, true, fmt.Errorf("start: %s: %w; to complete it, run: holdfast recover --data-dir %s",
				cfg.DataDir, ErrRecovering, cfg.DataDir)
		}
		if assigned != nil { // the data was adopted from another server
			id.Labels = assigned.Labels
		}
		return id, true, nil
	}

	if cfg.Existing {
		id, err = identifyExisting(ctx, cfg)
		return id, false, err
	}
	id, err = identifyInitial(ctx, cfg)
	return id, false, err
}

// errRemoved returns the error for a member that was removed from its cluster.
func (c *Config) errRemoved(id uint64) error {
	if c.Mode == Server {
		return fmt.Errorf("%s: member %016x: %w; to rejoin the cluster, restart this server and run 'holdfast join'",
			c.DataDir, id, replica.ErrRemoved)
	}
	return fmt.Errorf("%s: member %016x: %w; to rejoin the cluster, run 'holdfast member add' and start this server with an empty --data-dir and --initial-cluster-state existing",
		c.DataDir, id, replica.ErrRemoved)
}

// nameOf returns a member's name, or its ID if it has no name.
func (m *Member) nameOf(id uint64) string {
	known, _, _ := m.replica.Cluster()
	for _, k := range known {
		if k.ID == id && k.Name != "" {
			return k.Name
		}
	}
	return formatID(id)
}

// hasMember reports whether id is in the applied member table.
func (m *Member) hasMember(id uint64) bool {
	table, _, _ := m.replica.Cluster()
	return slices.ContainsFunc(table, func(k kernel.Member) bool { return k.ID == id })
}

// catchUpTimeout is shorter than queryTimeout, so that the sender of a query learns that the cluster is not ready.
const catchUpTimeout = queryTimeout - time.Second

// catchUp waits until this member has applied all committed entries, so that its member table and permissions are
// current.
func (m *Member) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, latency.Extend(catchUpTimeout, m.replica.Latency()))
	defer cancel()
	if _, err := m.replica.Linearizable(ctx); err != nil {
		return fmt.Errorf("%w: %w", errNotReady, err)
	}
	return nil
}

var errNotReady = errors.New("the cluster is not ready")

// changeMembers proposes a membership change on behalf of a caller. A rejection is returned as a
// *kernel.Error.
func (m *Member) changeMembers(ctx context.Context, caller replica.Caller, change kernel.MemberChange) error {
	_, version, _ := m.replica.Cluster()
	if version == "" {
		// The cluster is still being created. If an initial member were removed now, the leader would keep trying to
		// add it again, and fail.
		return fmt.Errorf("%w: %w", errNotReady, replica.ErrNotReady)
	}
	result, err := m.replica.Propose(ctx, caller, change)
	if err == nil && result.Err != nil {
		err = result.Err
	}
	return err
}

func (m *Member) isVoter(id uint64) bool {
	return slices.ContainsFunc(m.replica.Voters(), func(v members.Peer) bool { return v.ID == id })
}

// hasJoined reports whether a member is a voter, or was added as a learner and has started.
func (m *Member) hasJoined(id uint64) bool { return m.isVoter(id) || m.isStartedLearner(id) }

func (m *Member) isStartedLearner(id uint64) bool {
	table, _, _ := m.replica.Cluster()
	return slices.ContainsFunc(table, func(k kernel.Member) bool {
		return k.ID == id && k.Learner && len(k.ClientURLs) > 0
	})
}
