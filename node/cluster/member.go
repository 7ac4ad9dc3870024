package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/wait"
	"holdfast/node/replica"
	"holdfast/transport"
	"holdfast/wal"
)

// Member is a running cluster member. Its replica runs raft.
type Member struct {
	cfg      Config
	id       uint64
	identity identityFile
	replica  *replica.Replica
	mux      *transport.Mux
	lock     io.Closer
	moved    bool // the peer URL differs from the registered URL
	leaving  atomic.Bool
	// deadServerAfter is the current value of Config.DeadServerAfter.
	deadServerAfter atomic.Int64
	removed         chan struct{} // closed when a leaving member's removal is complete
	removal         sync.Once
	stop            context.CancelFunc
	wg              sync.WaitGroup
}

// Start starts a new member, or restarts the member in cfg.DataDir. Errors wrap the sentinel errors of this package and
// package wal, and add advice for the operator.
func Start(ctx context.Context, cfg Config) (*Member, error) {
	locked, err := prepare(cfg)
	if err != nil {
		return nil, err
	}
	return startMember(ctx, cfg, locked, nil, nil)
}

// prepare checks the configuration and the data directory, and locks the directory.
func prepare(cfg Config) (locks, error) {
	if err := checkLimits(cfg); err != nil {
		return nil, err
	}
	if err := prepareDataDir(cfg.DataDir); err != nil {
		return nil, err
	}
	return lockData(cfg.DataDir)
}

// startMember starts a member in a prepared directory. mux is an already open peer port and id an already assigned
// identity; either may be nil. On failure, the lock is released.
func startMember(
	ctx context.Context, cfg Config, locked io.Closer, mux *transport.Mux, id *memberIdentity,
) (*Member, error) {
	if cfg.BootstrapTimeout <= 0 {
		cfg.BootstrapTimeout = DefaultBootstrapTimeout
	}
	if len(cfg.Initial) == 0 {
		cfg.Initial = []InitialMember{{Name: cfg.Name, PeerURLs: cfg.PeerURLs}}
	}
	m := &Member{cfg: cfg, lock: locked, mux: mux, removed: make(chan struct{})}
	m.SetDeadServerAfter(cfg.DeadServerAfter)
	if err := m.open(ctx, id); err != nil {
		return nil, errors.Join(err, locked.Close())
	}
	background, cancel := context.WithCancel(context.Background())
	m.stop = cancel
	m.wg.Go(func() { m.initializer().setUp(background) })
	if cfg.Existing && cfg.Mode != Server {
		m.wg.Go(func() { m.awaitFirstEntry(background) })
	}
	if m.moved {
		m.wg.Go(func() { m.announceMove(background) })
	}
	return m, nil
}

func (m *Member) initializer() *initializer {
	return &initializer{cfg: &m.cfg, id: m.id, identity: &m.identity, replica: m.replica}
}

// checkLimits returns an error if the name or URLs are too long to be published.
func checkLimits(cfg Config) error {
	_, err := kernel.AppendCommand(nil, &kernel.AddMember{Member: kernel.Member{
		ID: 1, Name: cfg.Name, PeerURLs: cfg.PeerURLs, ClientURLs: cfg.ClientURLs,
	}})
	if err != nil {
		return fmt.Errorf("start: %w; shorten the name or the URLs", err)
	}
	return nil
}

// open starts the replica. It can be repeated safely after an interrupted start. found is the identity assigned to a
// formerly idle server, or nil.
func (m *Member) open(ctx context.Context, found *memberIdentity) error {
	rc := m.cfg.Replica
	rc.Name = m.cfg.Name
	rc.Network = m.cfg.Network
	rc.Log = m.cfg.Log.Module("replica")
	rc.Dir = filepath.Join(m.cfg.DataDir, raftDir)
	var err error
	if rc.Addr, err = hostPort(m.cfg.peerURL()); err != nil {
		return err
	}
	id, restart, err := identifier{cfg: &m.cfg}.identify(ctx, found)
	if err != nil {
		return err
	}
	if id.Removed {
		return m.cfg.errRemoved(id.Member)
	}
	m.id = id.Member
	m.identity.dir = m.cfg.DataDir
	m.identity.content = id
	rc.Fatal = m.fatal
	rc.ID = id.Member
	rc.ClusterID = id.Cluster
	rc.Voters = id.Voters
	for _, i := range m.cfg.Initial {
		if addr, err := hostPort(i.peerURL()); err == nil && addr != rc.Addr {
			rc.Peers = append(rc.Peers, addr)
		}
	}
	rc.SaveLineage = func(l kernel.Lineage) error { return m.identity.update(func(id *memberIdentity) { id.Lineage = l }) }
	rc.HadLog = id.HadLog
	rc.SaveHadLog = func(members []uint64) error {
		return m.identity.update(func(id *memberIdentity) { id.HadLog = members })
	}
	self := transport.ClusterIdentity{Cluster: id.Cluster, Lineage: id.Lineage, FeatureLevel: kernel.BuildFeatureLevel}
	if m.mux != nil {
		m.mux.SetIdentity(self)
	} else if m.mux, err = listenPeer(m.cfg, self); err != nil {
		return err
	}
	if !restart || len(id.Labels) > 0 {
		if err := saveIdentity(m.cfg.DataDir, id); err != nil {
			return errors.Join(err, m.mux.Close())
		}
	}
	rc.Mux = m.mux
	if m.replica, err = replica.Open(rc); err != nil {
		return errors.Join(adviseDisk(err), m.mux.Close())
	}
	if restart || m.cfg.Mode == Server { // an initial member may have moved since it was chosen
		if err := m.compareFlags(id); err != nil {
			return errors.Join(err, m.replica.Close())
		}
	}
	if !id.LogCreated {
		if err := m.identity.update(func(id *memberIdentity) {
			id.LogCreated = true
			id.Voters = nil
		}); err != nil {
			return errors.Join(err, m.replica.Close())
		}
	}
	// Delete the bootstrap state. If the log were lost later, the server would reuse the member ID in that file and
	// could vote twice in a term.
	if err := removeAll(acceptorPath(m.cfg.DataDir)); err != nil {
		return errors.Join(adviseDisk(err), m.replica.Close())
	}
	return nil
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

// fatal reports an error that stops this member. A removal is also recorded in raft/id.
func (m *Member) fatal(err error) {
	if errors.Is(err, replica.ErrRemoved) {
		saveErr := m.identity.update(func(id *memberIdentity) { id.Removed = true })
		if m.leaving.Load() && saveErr == nil {
			m.removal.Do(func() { close(m.removed) })
			return
		}
		err = errors.Join(m.cfg.errRemoved(m.id), saveErr)
	}
	m.cfg.Fatal(err)
}

// adviseDisk adds advice to an error from a failed or full disk. Corruption errors already include advice.
func adviseDisk(err error) error {
	var path *fs.PathError
	var link *os.LinkError
	failed := errors.As(err, &path) || errors.As(err, &link)
	if !failed || errors.Is(err, wal.ErrCorrupt) || errors.Is(err, wal.ErrEntriesLost) {
		return err
	}
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w; make sure that all files in --data-dir are owned by the user that runs holdfast", err)
	}
	return fmt.Errorf(
		"%w; check that the disk is writable and has free space, then restart; see docs/troubleshooting.md",
		err)
}

// ID returns the member ID.
func (m *Member) ID() uint64 { return m.id }

// Replica returns the member's replica.
func (m *Member) Replica() *replica.Replica { return m.replica }

// Close stops the member without removing it from the cluster.
func (m *Member) Close() error {
	m.stop()
	err := m.replica.Close()
	m.wg.Wait()
	return errors.Join(err, m.lock.Close())
}

func (m *Member) logf(format string, args ...any) { m.cfg.Log.Infof(format, args...) }

func (m *Member) warnf(format string, args ...any) { m.cfg.Log.Warnf(format, args...) }

// awaitFirstEntry waits for a new member to receive its configuration, and stops the member if no peer responds for
// BootstrapTimeout. Otherwise, a member that was removed along with those peers would wait forever.
func (m *Member) awaitFirstEntry(ctx context.Context) {
	responds := func(peer InitialMember) bool {
		addr, err := hostPort(peer.peerURL())
		if err != nil || hasAddr(m.cfg.PeerURLs, addr) {
			return false
		}
		ctx, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		_, err = replica.QueryClusterInfo(ctx, m.cfg.Network, addr)
		return err == nil
	}
	for lastResponse := time.Now(); ; {
		wait.Sleep(ctx, m.cfg.BootstrapTimeout/8)
		if ctx.Err() != nil || len(m.replica.Servers()) > 0 {
			return
		}
		if slices.ContainsFunc(m.cfg.Initial, responds) {
			lastResponse = time.Now()
		} else if time.Since(lastResponse) > m.cfg.BootstrapTimeout && ctx.Err() == nil && len(m.replica.Servers()) == 0 {
			m.cfg.Fatal(fmt.Errorf("join: %w: no member in --initial-cluster has responded for %v; check with 'holdfast member list' that this member was not removed, and list the current members in --initial-cluster",
				ErrUnverified, m.cfg.BootstrapTimeout))
			return
		}
	}
}
