//go:build linux

package campaign

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/process"
	"holdfast/wal/faults"

	"google.golang.org/grpc"
)

const (
	// recoveryTimeout bounds each wait for the cluster to recover. Other faults may be active during the wait.
	recoveryTimeout = 90 * time.Second
	pollInterval    = 50 * time.Millisecond
	// historyEvents is the size of the members' event history. It must cover the writes between two saved snapshots.
	historyEvents = 500
)

// node is a member or a client agent. It keeps its addresses when it is replaced. Only the nemesis that has claimed a
// node may change it.
type node struct {
	*process.Node
	agent     bool
	namespace *process.Namespace
	// executable is the path of the installed build.
	executable string

	// The following fields are nil except in a production run.
	disk   *process.Disk
	cgroup *process.Cgroup
	conn   *grpc.ClientConn // also set in a StallCluster

	// term is the highest term found in the data directory.
	term uint64
	// replacedAt is when the member was last replaced, or nil if it never was.
	replacedAt atomic.Pointer[time.Time]
}

// endpoint returns the node's URL as recorded in the history. Its scheme is always http; dial adds TLS if needed.
func (n *node) endpoint() string { return "http://" + process.Addr(n.ClientURL) }

// kill sends SIGKILL and waits for the exit. It fails if the process had already exited on its own.
func (n *node) kill() error { return cmp.Or(n.Unexpected(), n.Kill()) }

// stop shuts the node down gracefully. It fails unless the process exits cleanly and in time.
func (n *node) stop() error { return cmp.Or(n.Unexpected(), n.Stop()) }

// ensureDown kills the node if it is still running.
func (n *node) ensureDown() error {
	if err := n.Kill(); !errors.Is(err, process.ErrNotRunning) {
		return err
	}
	return nil
}

// awaitExit waits up to limit for the process to exit on its own.
func (n *node) awaitExit(ctx context.Context, limit time.Duration) (code int, signal syscall.Signal, exited bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	code, signal, err := n.Wait(ctx)
	return code, signal, err == nil
}

func names(nodes []*node) (list []string) {
	for _, n := range nodes {
		list = append(list, n.Name)
	}
	return list
}

// cluster provides the nodes with their network, certificates and settings.
type cluster struct {
	admin   process.Client // authenticates as the root user
	cfg     *Config
	network network
	nodes   []*node     // members, followed by client agents
	tls     *tls.Config // nil without TLS
	useDNS  bool        // peers are addressed by name
}

func (c *cluster) members() []*node { return c.nodes[:c.cfg.Nodes] }

func (c *cluster) file(name string) string { return filepath.Join(c.cfg.Dir, name) }

// group returns the cluster that consists of members.
func (c *cluster) group(members []*node) *process.Cluster {
	group := &process.Cluster{Gossip: c.cfg.Gossip}
	for _, n := range members {
		group.Members = append(group.Members, n.Node)
	}
	return group
}

// form starts the nodes and waits until all are healthy. The caller must call close even if form fails.
func (c *cluster) form(ctx context.Context) error {
	c.admin.Dial = c.dial
	if c.cfg.Auth {
		c.admin.Authorization = jepsen.Authorization(jepsen.Root)
	}
	for i := range c.cfg.Nodes + c.cfg.Agents {
		n := &node{agent: i >= c.cfg.Nodes}
		name := fmt.Sprint("n", i+1)
		if n.agent {
			name = fmt.Sprint("a", i+1-c.cfg.Nodes)
		}
		if err := c.network.attach(ctx, c.cfg, n, name); err != nil {
			return err
		}
		n.executable = cmp.Or(c.cfg.PreviousPath, c.cfg.Program.Path)
		n.Program.Path = n.executable
		n.Client = c.admin
		if c.cfg.TLS {
			n.ClientURL = "https://" + process.Addr(n.ClientURL)
		}
		if c.cfg.Production { // Holdfast uses TLS whatever the scheme, if it has a peer certificate
			n.PeerURL = "https://" + process.Addr(n.PeerURL)
		}
		c.nodes = append(c.nodes, n)
	}
	if c.useDNS {
		if err := c.startNameServer(); err != nil {
			return fmt.Errorf("start the name server: %w", err)
		}
	}
	if err := errors.Join(c.issueCertificates(ctx), os.Mkdir(c.file("backups"), 0o700),
		os.WriteFile(c.file("credential"), []byte(jepsen.Root+":"+jepsen.Root), 0o600)); err != nil {
		return err
	}
	for _, n := range c.nodes {
		if c.cfg.Production {
			if err := c.provision(ctx, n); err != nil {
				return err
			}
		}
		n.Extra = c.flags(n)
	}
	members := c.group(c.members())
	agents := c.nodes[c.cfg.Nodes:]
	for _, n := range agents {
		n.Formation = members.JoinFlags("--client")
		if err := n.Start(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	if err := members.Form(ctx); err != nil {
		return err
	}
	return each(agents, func(n *node) error { return n.WaitReady(ctx) })
}

func (c *cluster) close() error {
	return errors.Join(each(c.nodes, (*node).ensureDown), each(c.nodes, (*node).release), c.network.close())
}

// issueCertificates creates a CA and certificates for the nodes and the clients, if the run uses TLS.
func (c *cluster) issueCertificates(ctx context.Context) (err error) {
	if !c.cfg.TLS {
		return nil
	}
	var nodes [][]string
	for _, n := range c.nodes {
		issue := []string{fmt.Sprint("--agent=", n.agent), n.Name, n.Host}
		if c.useDNS {
			issue = append(issue, n.Name+domain)
		}
		nodes = append(nodes, issue)
	}
	if c.tls, err = process.IssueCertificates(ctx, c.certTool(), c.cfg.Dir, jepsen.Root, nodes...); err != nil {
		return err
	}
	// Clients reconnect after every timeout. On a busy machine, expensive handshakes would cause further timeouts.
	c.tls.ClientSessionCache = tls.NewLRUClientSessionCache(0)
	c.tls.CurvePreferences = []tls.CurveID{tls.X25519}
	return nil
}

// certTool returns the path of a Holdfast executable.
func (c *cluster) certTool() string {
	if c.cfg.holdfast() {
		return cmp.Or(c.cfg.PreviousPath, c.cfg.Program.Path)
	}
	return c.cfg.FaultsPath
}

// runCertCommand runs "holdfast cert" in the run's directory.
func (c *cluster) runCertCommand(ctx context.Context, command, name string) error {
	return process.Command(ctx, c.certTool(), "", "", "cert", command, name, "--dir", c.cfg.Dir)
}

// flags returns the settings of n, other than its addresses and formation.
func (c *cluster) flags(n *node) (flags []string) {
	if c.cfg.TLS {
		flags = process.TLSFlags(c.cfg.Dir, n.Name)
	}
	if c.cfg.Production {
		return slices.Concat(flags, c.productionFlags(n), c.cfg.Flags)
	}
	if c.cfg.TLS {
		flags = append(flags, "--encrypt", base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%032d", c.cfg.Seed)))
	}
	if n.agent {
		return flags
	}
	if c.cfg.holdfast() {
		flags = append(flags, "--history-events", strconv.Itoa(historyEvents), "--snapshot-count", "500",
			"--backup-dirs", c.file("backups"))
	}
	return append(flags, c.cfg.Flags...)
}

// launch starts a node's process. If plan is not nil, it uses the executable that injects disk faults.
func (c *cluster) launch(n *node, plan *faults.Plan) error {
	n.Program.Path = n.executable
	n.Env = c.cfg.Program.Env
	if plan != nil {
		text, err := json.Marshal(plan)
		if err != nil {
			return err
		}
		n.Program.Path = c.cfg.FaultsPath
		n.Env = append(slices.Clone(n.Env), faults.Environment+"="+string(text))
	}
	return n.Start()
}

// start starts a node. For Holdfast, it also waits until the node serves HTTP, which does not require a quorum.
func (c *cluster) start(ctx context.Context, n *node) error {
	if err := c.launch(n, nil); err != nil {
		return err
	}
	if !c.cfg.holdfast() { // etcd does not respond until it has a leader
		return nil
	}
	return await(ctx, n.WaitServing)
}

// await calls wait with a deadline of recoveryTimeout.
func await(ctx context.Context, wait func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	return wait(ctx)
}

// dial connects to a node, with TLS if the address requires it.
func (c *cluster) dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := c.network.hub.Dial(ctx, addr)
	i := slices.IndexFunc(c.nodes, func(n *node) bool { return process.Addr(n.ClientURL) == addr })
	if err != nil || c.tls == nil || i < 0 {
		return conn, err
	}
	config := c.tls.Clone()
	config.ServerName = c.nodes[i].Host
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return secured, nil
}

// leader returns a member that reports being the leader, or nil.
func (c *cluster) leader(ctx context.Context) *node {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	var leader atomic.Pointer[node]
	_ = each(c.members(), func(n *node) error { // members may be down
		leads, err := n.IsLeader(ctx)
		if leads {
			leader.Store(n)
		}
		return err
	})
	return leader.Load()
}

// each calls f for all nodes concurrently.
func each(nodes []*node, f func(*node) error) error {
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() { errs[i] = f(n) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// retry calls f until it succeeds. After recoveryTimeout it returns the last error.
func retry(ctx context.Context, f func(context.Context) error) error {
	return retryFor(ctx, recoveryTimeout, f)
}

// retryFor is like retry, but with the given limit.
func retryFor(ctx context.Context, limit time.Duration, f func(context.Context) error) error {
	for deadline := time.Now().Add(limit); ; {
		err := f(ctx)
		switch {
		case err == nil:
			return nil
		case time.Now().After(deadline):
			return fmt.Errorf("still failing after %v: %w", limit, err)
		case !process.Sleep(ctx, 2*pollInterval):
			return errors.Join(ctx.Err(), err)
		}
	}
}
