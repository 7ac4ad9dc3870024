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
	opened   atomic.Bool // set once open has succeeded
	leaving  atomic.Bool
	failed   atomic.Bool // set by fatal
	// deadServerAfter is the current value of Config.DeadServerAfter.
	deadServerAfter   atomic.Int64
	settingsPublished atomic.Bool   // see SettingsPending
	removed           chan struct{} // closed when a leaving member's removal is complete
	removal           sync.Once
	stop              context.CancelFunc
	wg                sync.WaitGroup

	// otherClusters holds the members of other clusters that have yet to be queried, and metOtherCluster signals an addition.
	otherClusters   addrSet
	metOtherCluster chan struct{}
}

// startMember starts the member id in an open directory, on an open peer port. restart reports whether id was loaded from
// that directory. On failure, the lock is released and the port is closed. ctx applies only to the start.
func startMember(
	ctx context.Context, cfg Config, dir *datadir.Dir, mux *transport.Mux, id datadir.Identity, restart bool,
) (*Member, error) {
	cfg.Initial = cfg.initialMembers()
	m := &Member{cfg: cfg, dir: dir, mux: mux, removed: make(chan struct{}), metOtherCluster: make(chan struct{}, 1)}
	m.SetDeadServerAfter(cfg.DeadServerAfter)
	if err := m.open(ctx, id, restart); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	m.opened.Store(true)

	background, cancel := context.WithCancel(context.Background())
	m.stop = cancel
	m.wg.Go(func() {
		in := m.initializer()
		in.setUp(background)
		in.maintainSettings(background)
	})
	m.wg.Go(func() { m.watchOtherClusters(background) })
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

// open starts the replica. It can be repeated safely after an interrupted start.
func (m *Member) open(ctx context.Context, id datadir.Identity, restart bool) (err error) {
	forcedChanged := id.Forced != m.cfg.ForceNewCluster
	id.Forced = m.cfg.ForceNewCluster
	m.id = id.Member
	m.identity = datadir.NewIdentityFile(m.cfg.DataDir, id)
	m.mux.SetIdentity(clusterIdentity(id))

	// Save a new identity before the log is created. Labels must be saved too, because they are not published yet.
	if !restart || len(id.Labels) > 0 || forcedChanged {
		if err := datadir.SaveIdentity(m.cfg.DataDir, id); err != nil {
			return errors.Join(err, m.mux.Close())
		}
	}

	m.replica, err = replica.Open(m.replicaConfig(id))
	if err != nil {
		return errors.Join(withDamageAdvice(err, m.cfg.DataDir, id, adviceReplace), m.mux.Close())
	}
	if err := m.finishOpen(ctx, id, restart); err != nil {
		return errors.Join(err, m.replica.Close())
	}
	return nil
}

// finishOpen runs once the replica has opened its log. It checks the flags against the log, and records in the data
// directory that the log exists. restart reports whether id was loaded from that directory.
func (m *Member) finishOpen(ctx context.Context, id datadir.Identity, restart bool) error {
	if restart || m.cfg.Mode == Server { // an initial member may have moved since it was chosen
		if err := m.compareFlags(ctx, id); err != nil {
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
	return m.dir.RecordMember()
}

// replicaConfig returns the configuration of the replica with the given identity.
func (m *Member) replicaConfig(id datadir.Identity) replica.Config {
	config := replica.Config{
		Options:        m.cfg.Replica,
		ID:             id.Member,
		ClusterID:      id.Cluster,
		Name:           m.cfg.Name,
		Datacenter:     m.cfg.Datacenter,
		BaseBytes:      uint64(m.cfg.Capacity.Memory),
		Dir:            datadir.RaftPath(m.cfg.DataDir),
		Network:        m.cfg.Network,
		Mux:            m.mux,
		Addr:           m.cfg.peerAddr(),
		Voters:         id.Voters,
		Peers:          m.cfg.otherInitialAddrs(),
		HadLog:         id.HadLog,
		OnOtherCluster: m.noteOtherCluster,
		Advertised:     m.advertisedAddr,
		Fatal:          m.fatal,
		Log:            m.cfg.Log.Module("replica"),

		Setup: m.cfg.setup(),
		Users: m.cfg.Users,
		SaveLineage: func(l kernel.Lineage) error {
			return m.identity.Update(func(id *datadir.Identity) { id.Lineage = l })
		},
		SaveHadLog: func(members []uint64) error {
			return m.identity.Update(func(id *datadir.Identity) { id.HadLog = members })
		},
	}
	if id.Standalone {
		config.ClearStandalone = sync.OnceValue(func() error {
			return m.identity.Update(func(id *datadir.Identity) { id.Standalone = false })
		})
	}
	return config
}

// clusterIdentity returns what the member id presents to its peers. id is zero for a node without a cluster.
func clusterIdentity(id datadir.Identity) transport.ClusterIdentity {
	return transport.ClusterIdentity{Cluster: id.Cluster, Lineage: id.Lineage, FeatureLevel: kernel.BuildFeatureLevel}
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
