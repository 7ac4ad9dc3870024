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
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/kernel"
	"holdfast/node/replica"
	"holdfast/transport"
	"holdfast/transport/peer"
	"holdfast/wal"
)

// Member is a running member. It has a replica, which runs raft.
type Member struct {
	cfg      Config
	id       uint64
	mu       sync.Mutex // guards identity and the file raft/id
	identity memberIdentity
	replica  *replica.Replica
	mux      *transport.Mux
	lock     io.Closer
	moved    bool // the cluster knows this member at another peer URL
	leaving  atomic.Bool
	// deadServerAfter is Config.DeadServerAfter, unless it was changed since the start.
	deadServerAfter atomic.Int64
	removed         chan struct{} // closed when a member that leaves is no longer in the cluster
	removal         sync.Once
	stop            context.CancelFunc
	wg              sync.WaitGroup
}

// Start starts a new member, or restarts the one whose data directory this is. Errors wrap
// those of this package and of package wal and say what to do.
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

// startMember starts a member in a prepared directory. A server that was idle gives it its peer port
// and its new identity. If it fails, it releases the lock.
func startMember(ctx context.Context, cfg Config, locked io.Closer, mux *transport.Mux, id *memberIdentity) (*Member, error) {
	if cfg.BootstrapTimeout <= 0 {
		cfg.BootstrapTimeout = DefaultBootstrapTimeout
	}
	if len(cfg.Initial) == 0 {
		cfg.Initial = []InitialMember{{cfg.Name, cfg.PeerURL}}
	}
	m := &Member{cfg: cfg, lock: locked, mux: mux, removed: make(chan struct{})}
	m.SetDeadServerAfter(cfg.DeadServerAfter)
	if err := m.open(ctx, id); err != nil {
		return nil, errors.Join(err, locked.Close())
	}
	background, cancel := context.WithCancel(context.Background())
	m.stop = cancel
	m.wg.Add(1)
	go m.setUp(background)
	if m.moved {
		m.wg.Add(1)
		go m.announceMove(background)
	}
	return m, nil
}

// checkLimits returns an error if the name or URLs are too long to be published.
func checkLimits(cfg Config) error {
	_, err := kernel.AppendCommand(nil, &kernel.AddMember{Member: kernel.Member{
		ID: 1, Name: cfg.Name, PeerURLs: []string{cfg.PeerURL}, ClientURLs: cfg.ClientURLs,
	}})
	if err != nil {
		return fmt.Errorf("start: %w; shorten the name or the URLs", err)
	}
	return nil
}

// open starts the replica. If the start is interrupted, the next one writes the same files
// again. found is the identity of a server that was idle.
func (m *Member) open(ctx context.Context, found *memberIdentity) error {
	rc := m.cfg.Replica
	rc.Name, rc.Network, rc.Log = m.cfg.Name, m.cfg.Network, m.cfg.Log.Module("replica")
	rc.Dir = filepath.Join(m.cfg.DataDir, raftDir)
	var err error
	if rc.Addr, err = hostPort(m.cfg.PeerURL); err != nil {
		return err
	}
	id, restart, err := m.identify(ctx, found)
	if err != nil {
		return err
	}
	if id.Removed {
		return m.errRemoved(id.Member)
	}
	m.id, m.identity = id.Member, id
	rc.Fatal = m.fatal
	rc.ID, rc.ClusterID, rc.Voters = id.Member, id.Cluster, id.Voters
	for _, i := range m.cfg.Initial {
		if addr, err := hostPort(i.PeerURL); err == nil && addr != rc.Addr {
			rc.Peers = append(rc.Peers, addr)
		}
	}
	rc.SaveLineage = func(l kernel.Lineage) error { return m.updateIdentity(func(id *memberIdentity) { id.Lineage = l }) }
	rc.HadLog = id.HadLog
	rc.SaveHadLog = func(members []uint64) error {
		return m.updateIdentity(func(id *memberIdentity) { id.HadLog = members })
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
		if err := m.updateIdentity(func(id *memberIdentity) { id.LogCreated, id.Voters = true, nil }); err != nil {
			return errors.Join(err, m.replica.Close())
		}
	}
	// The ID in this file must not outlive the log: the member could vote twice in a term.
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
			err = fmt.Errorf("peer port: %w; stop the process that is using the port, or choose another port with --listen-peer-urls", err)
			for _, opened := range ports {
				err = errors.Join(err, opened.Close())
			}
			return nil, err
		}
		ports = append(ports, port)
	}
	return transport.NewMux(ports[0], self, ports[1:]...), nil
}

// updateIdentity changes the identity of this member and saves it.
func (m *Member) updateIdentity(change func(*memberIdentity)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(&m.identity)
	return saveIdentity(m.cfg.DataDir, m.identity)
}

// fatal reports that this member must stop. If it was removed, it remembers that for the next start.
func (m *Member) fatal(err error) {
	if errors.Is(err, replica.ErrRemoved) {
		saveErr := m.updateIdentity(func(id *memberIdentity) { id.Removed = true })
		if m.leaving.Load() && saveErr == nil {
			m.removal.Do(func() { close(m.removed) })
			return
		}
		err = errors.Join(m.errRemoved(m.id), saveErr)
	}
	m.cfg.Fatal(err)
}

// errRemoved is the error for a member that was removed from its cluster.
func (m *Member) errRemoved(id uint64) error {
	if m.cfg.Mode == Server {
		return fmt.Errorf("%s: member %016x: %w; to rejoin the cluster, restart this server and run 'holdfast join'", m.cfg.DataDir, id, replica.ErrRemoved)
	}
	return fmt.Errorf("%s: member %016x: %w; to rejoin the cluster, run 'holdfast member add' and start this server with an empty --data-dir and --initial-cluster-state existing",
		m.cfg.DataDir, id, replica.ErrRemoved)
}

// adviseDisk adds what to do to an error of a disk that fails, is full or hangs. Errors about
// damaged files already say it.
func adviseDisk(err error) error {
	var path *fs.PathError
	var link *os.LinkError
	failed := errors.As(err, &path) || errors.As(err, &link) || errors.Is(err, wal.ErrHangs)
	if !failed || errors.Is(err, wal.ErrCorrupt) || errors.Is(err, wal.ErrEntriesLost) {
		return err
	}
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w; make sure that all files in --data-dir are owned by the user that runs holdfast", err)
	}
	return fmt.Errorf("%w; check that the disk is writable and has free space, then restart; see docs/troubleshooting.md", err)
}

// identify determines the identity of this member, unless it is found already, from its data
// directory, its flags or its peers. restart says that it came from the directory.
func (m *Member) identify(ctx context.Context, found *memberIdentity) (id memberIdentity, restart bool, err error) {
	if found != nil && found.Member != 0 {
		return *found, false, nil
	}
	// After a restart, the flags of the first start no longer matter; see compareFlags.
	if id, restart, err = loadIdentity(m.cfg.DataDir); err != nil || restart {
		if err == nil && id.Recovering {
			err = fmt.Errorf("start: %s: %w; to complete it, run: holdfast recover --data-dir %s", m.cfg.DataDir, ErrRecovering, m.cfg.DataDir)
		}
		if found != nil { // it is the data of another server
			id.Labels = found.Labels
		}
		return id, restart, err
	}
	if m.cfg.Existing {
		id, err = m.identifyExisting(ctx)
		return id, false, err
	}
	if m.cfg.Discovery != nil {
		if err := m.discover(ctx, id.Member); err != nil {
			return id, false, err
		}
	}
	id, err = m.identifyInitial(ctx)
	return id, false, err
}

// identifyInitial returns the identity and the initial configuration of a new member of a static
// cluster. It fails if the peers know that the member is not new.
func (m *Member) identifyInitial(ctx context.Context) (id memberIdentity, err error) {
	id.Member = memberID(m.cfg.PeerURL, m.cfg.Token)
	var ids []uint64
	for _, i := range m.cfg.Initial {
		addr, err := hostPort(i.PeerURL)
		if err != nil {
			return id, err
		}
		voter := memberID(i.PeerURL, m.cfg.Token)
		ids = append(ids, voter)
		id.Voters = append(id.Voters, replica.Server{ID: voter, Addr: addr})
	}
	if !slices.Contains(ids, id.Member) {
		return id, fmt.Errorf("start: --initial-cluster does not include this member's peer URL %s; list every member", m.cfg.PeerURL)
	}
	id.Cluster = clusterID(ids)
	return id, m.checkNotBootstrapped(ctx, id.Member, id.Cluster, id.Voters)
}

// errOtherCluster is the error for a peer that belongs to another cluster.
func (m *Member) errOtherCluster(addr string, theirs, ours uint64) error {
	return fmt.Errorf("start: --initial-cluster: %s %w: its cluster ID is %x, but the ID derived from this list and --initial-cluster-token is %x; use the same values on all members, or add this member to that cluster and start it with --initial-cluster-state existing",
		addr, ErrOtherCluster, theirs, ours)
}

// errBootstrapped is the error for a member without a log that the peer at addr knows. Under
// its old id it could vote a second time in a term.
func (m *Member) errBootstrapped(id uint64, addr string) error {
	return fmt.Errorf("start: %s: member %016x has no log in this directory, but %s reports that it was already initialized: %w; run 'holdfast member remove %016x', then add it again",
		m.cfg.DataDir, id, addr, ErrBootstrapped, id)
}

// checkNotBootstrapped asks the peers whether this member has run before, and returns an error
// if it has.
//
// The answer of a peer that is up to date decides. A peer that has a log but no leader does not know
// which entries are committed. It is asked again, and if it still does not know after
// BootstrapTimeout, the start fails. If no peer answers, the member is new. That is the usual case
// at the first start of a cluster.
//
// The leader of a new cluster adds all initial members at once. If this one is still missing after
// BootstrapTimeout, the cluster goes on without it. Together with others that were left behind it could
// create a second, empty cluster with the same id.
func (m *Member) checkNotBootstrapped(ctx context.Context, id, cluster uint64, peers []replica.Server) error {
	deadline := time.Now().Add(m.cfg.BootstrapTimeout)
	for {
		uncertain := "" // address of a peer that does not know yet
		without := ""   // address of a member of a cluster that does not have this one
		for _, p := range peers {
			if p.ID == id {
				continue
			}
			asking, cancel := context.WithTimeout(ctx, askTimeout)
			t, err := replica.QueryClusterInfo(asking, m.cfg.Network, p.Addr)
			cancel()
			if err != nil {
				continue
			}
			if t.ClusterID != cluster {
				return m.errOtherCluster(p.Addr, t.ClusterID, cluster)
			}
			i := slices.IndexFunc(t.Members, func(k kernel.Member) bool { return k.ID == id })
			switch {
			case i >= 0 && len(t.Members[i].ClientURLs) > 0:
				return m.errBootstrapped(id, p.Addr)
			case t.Freshness == replica.UpToDate && i >= 0:
				return nil
			case t.Freshness == replica.UpToDate:
				asking, cancel := context.WithTimeout(ctx, askTimeout)
				removed, err := replica.QueryRemoval(asking, peer.Client{Network: m.cfg.Network, Identity: transport.ClusterIdentity{FeatureLevel: kernel.BuildFeatureLevel}}, p.Addr, id)
				cancel()
				if err == nil && removed != replica.NotRemoved {
					return m.errRemoved(id)
				}
				without = p.Addr
			case t.Freshness == replica.Behind:
				uncertain = p.Addr
			}
		}
		if uncertain == "" && without == "" {
			return nil
		}
		if time.Now().After(deadline) {
			if without != "" {
				return fmt.Errorf("start: %s: member %016x is %w at %s; add it to that cluster first, then start it with --initial-cluster-state existing",
					m.cfg.DataDir, id, ErrNotMember, without)
			}
			return fmt.Errorf("start: %s: member %016x has no log in this directory, and %s cannot confirm that it is a new member: %w; start the other members first",
				m.cfg.DataDir, id, uncertain, ErrUnsure)
		}
		pause(ctx, retryPause)
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("start: query peers: %w", err)
		}
	}
}

// identifyExisting returns the identity of a new member of an existing cluster. It waits up to
// BootstrapTimeout while the cluster has no leader.
func (m *Member) identifyExisting(ctx context.Context) (memberIdentity, error) {
	deadline := time.Now().Add(m.cfg.BootstrapTimeout)
	for {
		id, err := m.askExisting(ctx)
		if !errors.Is(err, ErrUnsure) || time.Now().After(deadline) {
			return id, err
		}
		pause(ctx, retryPause)
		if err := ctx.Err(); err != nil {
			return id, fmt.Errorf("start: query peers: %w", err)
		}
	}
}

// askExisting asks the members of an existing cluster for the id under which this member was added. A
// peer must be up to date: another one may not have applied yet that this member ran before, and voted.
func (m *Member) askExisting(ctx context.Context) (id memberIdentity, err error) {
	cause, advice := ErrNotMember, "start the other members first, or correct their peer URLs in --initial-cluster"
	var failures []string
	for _, i := range m.cfg.Initial {
		addr, err := hostPort(i.PeerURL)
		if err != nil {
			return id, err
		}
		if i.PeerURL == m.cfg.PeerURL {
			continue
		}
		asking, cancel := context.WithTimeout(ctx, askTimeout)
		t, err := replica.QueryClusterInfo(asking, m.cfg.Network, addr)
		cancel()
		if err != nil {
			failures = append(failures, err.Error())
			continue
		}
		own := slices.IndexFunc(t.Members, func(k kernel.Member) bool { return hasPeerURL(&k, m.cfg.PeerURL) })
		switch {
		case own >= 0 && len(t.Members[own].ClientURLs) > 0:
			return id, m.errBootstrapped(t.Members[own].ID, addr)
		case t.Freshness != replica.UpToDate:
			cause = ErrUnsure
			failures = append(failures, addr+" has no leader")
		case own >= 0:
			return memberIdentity{Member: t.Members[own].ID, Cluster: t.ClusterID, Lineage: t.Lineage}, nil
		default:
			advice = "add this member first with 'holdfast member add', using its advertised peer URL"
			failures = append(failures, fmt.Sprintf("%s has no member with peer URL %s", addr, m.cfg.PeerURL))
		}
	}
	if len(failures) == 0 {
		failures = []string{"--initial-cluster lists no other members"}
	}
	if errors.Is(cause, ErrUnsure) {
		advice = "start a majority of the other members first"
	}
	return id, fmt.Errorf("start: --initial-cluster-state existing: %w: %s; %s", cause, strings.Join(failures, ", "), advice)
}

// ID returns the member's id.
func (m *Member) ID() uint64 { return m.id }

// Replica returns the member's replica.
func (m *Member) Replica() *replica.Replica { return m.replica }

// Close stops the member. It stays a member of the cluster.
func (m *Member) Close() error {
	m.stop()
	err := m.replica.Close()
	m.wg.Wait()
	return errors.Join(err, m.lock.Close())
}
