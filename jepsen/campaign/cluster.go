//go:build linux

package campaign

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc"

	"holdfast/jepsen"
	"holdfast/jepsen/process"
	"holdfast/wal/faults"
)

const (
	// recoveryTimeout bounds each wait for the cluster to recover. Other faults may be active during the wait.
	recoveryTimeout = 90 * time.Second
	pollInterval    = 50 * time.Millisecond
	// historyEvents is the size of the members' event history. It must cover the writes between two saved snapshots.
	historyEvents = 500
)

// node is a member or a client agent. It keeps its addresses when it is replaced.
type node struct {
	name, dataDir                       string
	agent                               bool
	peerScheme                          string
	namespace                           *process.Namespace
	host, clientAddr, peerAddr, opsAddr string
	peerName                            string                       // the name in the peer URL, if the run uses DNS
	process                             atomic.Pointer[process.Node] // the current or most recent process

	// The following fields are nil except in a production run.
	disk   *process.Disk
	cgroup *process.Cgroup
	conn   *grpc.ClientConn

	// The following fields may only be used by the nemesis that has claimed the node.
	formation []string // flags that form or join the cluster
	term      uint64   // the highest term found in the data directory
}

// endpoint returns the node's URL as recorded in the history. Its scheme is always http; dial adds TLS if needed.
func (n *node) endpoint() string { return "http://" + n.clientAddr }

// peerURL returns the node's peer URL. Holdfast uses TLS whatever the scheme, if it has a peer certificate.
func (n *node) peerURL() string { return n.peerScheme + n.advertisedAddr() }

// advertisedAddr returns the address at which other nodes reach peerAddr.
func (n *node) advertisedAddr() string {
	if n.peerName != "" {
		return n.peerName + ":" + peerPort
	}
	return n.peerAddr
}

// kill sends SIGKILL and waits for the exit. It fails if the process had already exited on its own.
func (n *node) kill() error {
	p := n.process.Load()
	return cmp.Or(p.Unexpected(), p.Kill())
}

// stop shuts the node down gracefully. It fails unless the process exits cleanly and in time.
func (n *node) stop() error {
	p := n.process.Load()
	return cmp.Or(p.Unexpected(), p.Stop())
}

// ensureDown kills the node if it is still running.
func (n *node) ensureDown() error {
	if p := n.process.Load(); p != nil {
		if err := p.Kill(); !errors.Is(err, process.ErrNotRunning) {
			return err
		}
	}
	return nil
}

// awaitExit waits up to limit for the process to exit on its own.
func (n *node) awaitExit(ctx context.Context, limit time.Duration) (code int, signal syscall.Signal, exited bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	code, signal, err := n.process.Load().Wait(ctx)
	return code, signal, err == nil
}

func names(nodes []*node) (list []string) {
	for _, n := range nodes {
		list = append(list, n.name)
	}
	return list
}

// cluster starts nodes and sends administrative requests to them.
type cluster struct {
	cfg     *Config
	network network
	nodes   []*node     // members, followed by client agents
	tls     *tls.Config // nil without TLS
	useDNS  bool        // peers are addressed by name
}

func (c *cluster) members() []*node { return c.nodes[:c.cfg.Nodes] }

func (c *cluster) file(name string) string { return filepath.Join(c.cfg.Dir, name) }

func (c *cluster) clientURL(n *node) string {
	if c.cfg.TLS {
		return "https://" + n.clientAddr
	}
	return n.endpoint()
}

// form starts the nodes and waits until all are healthy. The caller must call close even if form fails.
func (c *cluster) form(ctx context.Context) error {
	for i := range c.cfg.Nodes + c.cfg.Agents {
		n := &node{name: fmt.Sprint("n", i+1), peerScheme: "http://"}
		if c.cfg.Production {
			n.peerScheme = "https://"
		}
		if i >= c.cfg.Nodes {
			n.name = fmt.Sprint("a", i+1-c.cfg.Nodes)
			n.agent = true
		}
		n.dataDir = c.file(n.name + ".data")
		if err := c.network.attach(ctx, n); err != nil {
			return err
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
		n.formation = c.formationFlags(n, c.members(), "new")
		if err := c.launch(n, nil); err != nil {
			return err
		}
	}
	return each(c.nodes, func(n *node) error { return c.awaitResponse(ctx, n, "/health") })
}

func (c *cluster) close() error {
	return errors.Join(each(c.nodes, (*node).ensureDown), each(c.nodes, (*node).release), c.network.close())
}

// issueCertificates creates a CA and certificates for the nodes and the clients, if the run uses TLS.
func (c *cluster) issueCertificates(ctx context.Context) error {
	if !c.cfg.TLS {
		return nil
	}
	commands := [][]string{{"init"}, {"issue", jepsen.Root}}
	for _, n := range c.nodes {
		issue := []string{"issue", fmt.Sprint("--agent=", n.agent), n.name, n.host}
		if c.useDNS {
			issue = append(issue, n.peerName)
		}
		commands = append(commands, issue)
	}
	for _, args := range commands {
		if err := c.runCertCommand(ctx, args...); err != nil {
			return err
		}
	}
	ca, err := os.ReadFile(c.file("ca.crt"))
	if err != nil {
		return err
	}
	pair, err := tls.LoadX509KeyPair(c.file(jepsen.Root+".crt"), c.file(jepsen.Root+".key"))
	c.tls = &tls.Config{
		RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair},
		// Clients reconnect after every timeout. On a busy machine, expensive handshakes would cause further timeouts.
		ClientSessionCache: tls.NewLRUClientSessionCache(0), CurvePreferences: []tls.CurveID{tls.X25519},
	}
	c.tls.RootCAs.AppendCertsFromPEM(ca)
	return err
}

// runCertCommand runs "holdfast cert" in the run's directory.
func (c *cluster) runCertCommand(ctx context.Context, args ...string) error {
	path := c.cfg.Program.Path
	if !c.cfg.holdfast() {
		path = c.cfg.FaultsPath
	}
	return process.Command(ctx, path, "", "", slices.Concat([]string{"cert"}, args, []string{"--dir", c.cfg.Dir})...)
}

// formationFlags returns the flags with which n forms a "new" cluster with members, or joins an "existing" one.
func (c *cluster) formationFlags(n *node, members []*node, state string) []string {
	var addrs, pairs []string
	for _, m := range members {
		addrs = append(addrs, m.advertisedAddr())
		pairs = append(pairs, m.name+"="+m.peerURL())
	}
	join := []string{"--retry-join", strings.Join(addrs, ",")}
	switch {
	case n.agent:
		return append(join, "--client")
	case !c.cfg.Gossip:
		return []string{"--initial-cluster", strings.Join(pairs, ","), "--initial-cluster-state", state}
	case state == "new":
		return append(join, "--server", "--bootstrap-expect", strconv.Itoa(len(members)))
	}
	return append(join, "--server", "--join-credential-file", c.file("credential"))
}

func (c *cluster) flags(n *node) []string {
	flags := slices.Concat(c.cfg.Program.Lead, n.formation, []string{
		"--name", n.name, "--data-dir", n.dataDir,
		"--listen-client-urls", c.clientURL(n), "--advertise-client-urls", c.clientURL(n),
		"--listen-peer-urls", n.peerScheme + n.peerAddr, "--initial-advertise-peer-urls", n.peerURL(),
	})
	if c.cfg.holdfast() {
		flags = append(flags, "--listen-ops-urls", "http://"+n.opsAddr)
	}
	if c.cfg.TLS {
		for _, prefix := range []string{"--", "--peer-"} {
			flags = append(flags, prefix+"cert-file", c.file(n.name+".crt"), prefix+"key-file", c.file(n.name+".key"),
				prefix+"trusted-ca-file", c.file("ca.crt"))
		}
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
	path, env := c.cfg.Program.Path, c.cfg.Program.Env
	if plan != nil {
		text, err := json.Marshal(plan)
		if err != nil {
			return err
		}
		path = c.cfg.FaultsPath
		env = append(slices.Clone(env), faults.Environment+"="+string(text))
	}
	args := n.namespace.Command(append([]string{path}, c.flags(n)...)...)
	if n.cgroup != nil {
		args = n.cgroup.Command(args...)
	}
	if c.useDNS {
		args = withResolver(c.file(resolverFile), args...)
	}
	p := process.Other(c.cfg.Dir, n.name, args[0], args[1:]...)
	p.Env = env
	n.process.Store(p)
	return p.Start()
}

// start starts a node. For Holdfast, it also waits until the node serves HTTP, which does not require a quorum.
func (c *cluster) start(ctx context.Context, n *node) error {
	if err := c.launch(n, nil); err != nil {
		return err
	}
	if !c.cfg.holdfast() { // etcd does not respond until it has a leader
		return nil
	}
	return c.awaitResponse(ctx, n, "/version")
}

// awaitResponse waits until a GET request succeeds. It fails immediately if the process exits.
func (c *cluster) awaitResponse(ctx context.Context, n *node, path string) error {
	err := retry(ctx, func(ctx context.Context) error {
		if n.process.Load().Unexpected() != nil {
			return nil
		}
		_, err := c.request(ctx, 2*time.Second, http.MethodGet, n.endpoint()+path, nil, nil)
		return err
	})
	return cmp.Or(n.process.Load().Unexpected(), err)
}

// dial connects to a node, with TLS if the address requires it.
func (c *cluster) dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := c.network.hub.Dial(ctx, addr)
	i := slices.IndexFunc(c.nodes, func(n *node) bool { return n.clientAddr == addr })
	if err != nil || c.tls == nil || i < 0 {
		return conn, err
	}
	config := c.tls.Clone()
	config.ServerName = c.nodes[i].host
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return secured, nil
}

// request sends a request as the root user on a new connection and returns the response body. body is nil, bytes, or a
// value to encode as JSON. The response is also decoded into result unless that is nil. A status of 300 or above is an
// error.
func (c *cluster) request(
	ctx context.Context, timeout time.Duration, method, url string, body, result any,
) (content []byte, err error) {
	content, raw := body.([]byte)
	if !raw && body != nil {
		if content, err = json.Marshal(body); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	if c.cfg.Auth {
		req.Header.Set("Authorization", jepsen.Authorization(jepsen.Root))
	}
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout) // net/http lets a dial outlive its request
		defer cancel()
		return c.dial(ctx, addr)
	}
	resp, err := (&http.Client{
		Timeout:   timeout,
		Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true},
	}).Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	content, err = io.ReadAll(resp.Body)
	switch {
	case err == nil && resp.StatusCode >= http.StatusMultipleChoices:
		err = fmt.Errorf("%s %s: status %d: %.300s", method, url, resp.StatusCode, bytes.TrimSpace(content))
	case err == nil && result != nil:
		err = json.Unmarshal(content, result)
	}
	return content, err
}

// leader returns a member that reports being the leader, or nil.
func (c *cluster) leader(ctx context.Context) *node {
	var leader atomic.Pointer[node]
	_ = each(c.members(), func(n *node) error { // members may be down
		var self struct{ State string }
		_, err := c.request(ctx, 500*time.Millisecond, http.MethodGet, n.endpoint()+"/v2/stats/self", nil, &self)
		if self.State == "StateLeader" {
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
