package process

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// MaxMembers is the maximum size of a cluster on one machine.
const MaxMembers = 7

// Cluster is a group of members.
type Cluster struct {
	Members []*Node
	// Gossip forms the cluster with --retry-join instead of --initial-cluster.
	Gossip bool
}

// StartCluster starts n members, named n1 to nN, under dir and waits until all are ready. The extra arguments are
// appended to each command line. On error, no process is left running.
func StartCluster(ctx context.Context, p Program, dir string, n int, extra ...string) (*Cluster, error) {
	c, err := PlaceCluster(p, dir, n)
	if err != nil {
		return nil, err
	}
	if err := c.Form(ctx, extra...); err != nil {
		return nil, err
	}
	return c, nil
}

// PlaceCluster is like [StartCluster], but does not start the members, so that they can be changed before
// [Cluster.Form].
func PlaceCluster(p Program, dir string, n int) (*Cluster, error) {
	if n < 1 || n > MaxMembers {
		return nil, fmt.Errorf("start cluster: invalid size %d; must be between 1 and %d members", n, MaxMembers)
	}
	c := &Cluster{}
	for i := range n {
		m, err := New(p, dir, fmt.Sprintf("n%d", i+1))
		if err != nil {
			return nil, err
		}
		c.Members = append(c.Members, m)
	}
	return c, nil
}

// Form starts the members as a new cluster and waits until all are ready. The extra arguments are appended to each
// command line. On error, no process is left running.
func (c *Cluster) Form(ctx context.Context, extra ...string) error {
	for _, m := range c.Members {
		m.Formation = c.FormationFlags("new")
		m.Extra = slices.Concat(m.Extra, extra)
	}
	if err := c.startAll(ctx); err != nil {
		return errors.Join(fmt.Errorf("start cluster of %s: %w", c.Members[0].Program.Title, err), c.KillAll())
	}
	return nil
}

// FormationFlags returns the flags with which a member forms c, if state is "new", or joins it, if state is "existing".
func (c *Cluster) FormationFlags(state string) []string {
	switch {
	case !c.Gossip:
		return []string{"--initial-cluster", c.InitialCluster(), "--initial-cluster-state", state}
	case state == "new":
		return c.JoinFlags("--server", "--bootstrap-expect", strconv.Itoa(len(c.Members)))
	}
	return c.JoinFlags("--server")
}

// InitialCluster returns the value of --initial-cluster.
func (c *Cluster) InitialCluster() string {
	var pairs []string
	for _, m := range c.Members {
		pairs = append(pairs, m.Name+"="+m.PeerURL)
	}
	return strings.Join(pairs, ",")
}

// JoinFlags returns --retry-join with the members' addresses, followed by extra.
func (c *Cluster) JoinFlags(extra ...string) []string {
	var addrs []string
	for _, m := range c.Members {
		addrs = append(addrs, Addr(m.PeerURL))
	}
	return append([]string{"--retry-join", strings.Join(addrs, ",")}, extra...)
}

// Addr returns one of a node's URLs without the scheme.
func Addr(url string) string {
	_, addr, _ := strings.Cut(url, "://")
	return addr
}

func (c *Cluster) startAll(ctx context.Context) error {
	for _, m := range c.Members {
		if err := m.Start(); err != nil {
			return err
		}
	}
	var unready error
	for _, m := range c.Members {
		if unready == nil {
			unready = m.WaitReady(ctx)
		} else { // another member may have exited and blocked the first
			unready = errors.Join(unready, m.Unexpected())
		}
	}
	if unready != nil {
		return unready
	}
	for _, m := range c.Members {
		if m.Program.V3 {
			continue // the member list is not available over HTTP
		}
		if err := c.waitPublished(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

// ServeTLS restarts the members one at a time with an additional https client URL each, and returns those URLs. flags
// must specify the certificates.
func (c *Cluster) ServeTLS(ctx context.Context, flags ...string) (urls []string, err error) {
	for _, m := range c.Members {
		url, err := FreeURL()
		if err != nil {
			return nil, fmt.Errorf("serve TLS: %w", err)
		}
		url = strings.Replace(url, "http://", "https://", 1)
		urls = append(urls, url)
		m.Extra = append(m.Extra,
			append([]string{"--listen-client-urls", m.ClientURL + "," + url, "--advertise-client-urls", url}, flags...)...)
	}
	return urls, c.Restart(ctx)
}

// Restart restarts the members one at a time, appending flags to each member's Extra arguments.
func (c *Cluster) Restart(ctx context.Context, flags ...string) error {
	for _, m := range c.Members {
		m.Extra = append(m.Extra, flags...)
		if err := errors.Join(m.Stop(), m.Start(), m.WaitReady(ctx)); err != nil {
			return fmt.Errorf("restart %s: %w", m.Name, err)
		}
	}
	return nil
}

// Restore stops the members, which must run Holdfast, and moves their data aside. It then starts them as a new cluster
// from a snapshot, and waits until all are ready.
func (c *Cluster) Restore(ctx context.Context, snapshot string) error {
	for _, m := range c.Members {
		if err := errors.Join(m.Unexpected(), m.Stop()); err != nil {
			return err
		}
		if err := os.Rename(m.DataDir, m.DataDir+".before-restore"); err != nil {
			return err
		}
		err := Command(ctx, m.Program.Path, "", "", c.RestoreArgs(m, snapshot)...)
		if err != nil {
			return err
		}
	}
	return c.startAll(ctx)
}

// RestoreArgs returns the arguments with which holdfast or etcdutl creates the data directory of m from a snapshot.
func (c *Cluster) RestoreArgs(m *Node, snapshot string) []string {
	return []string{
		"snapshot", "restore", snapshot, "--data-dir", m.DataDir, "--name", m.Name,
		"--initial-cluster", c.InitialCluster(), "--initial-advertise-peer-urls", m.PeerURL,
	}
}

// waitPublished waits until m lists every member's client URLs. Members publish their URLs through the log after
// starting, which would otherwise advance the index in the middle of a test.
func (c *Cluster) waitPublished(ctx context.Context, m *Node) error {
	return Retry(ctx, func() error {
		type listed struct{ ClientURLs []string }
		var list struct{ Members []listed }
		err := m.query(ctx, "/v2/members", &list)
		if published := slices.DeleteFunc(list.Members, func(l listed) bool {
			return len(l.ClientURLs) == 0
		}); len(published) != len(c.Members) {
			return errors.Join(fmt.Errorf("%s lists the URLs of %d of %d members",
				m.Name, len(published), len(c.Members)), err)
		}
		return nil
	})
}

// query decodes the response to a GET request on the member's client port.
func (m *Node) query(ctx context.Context, path string, into any) error {
	_, err := m.Client.Request(ctx, fetchTimeout, http.MethodGet, m.ClientURL+path, nil, into)
	return err
}

// KillAll kills all running members with SIGKILL.
func (c *Cluster) KillAll() error { return c.endAll((*Node).Kill) }

// StopAll stops all running members with SIGTERM.
func (c *Cluster) StopAll() error { return c.endAll((*Node).Stop) }

func (c *Cluster) endAll(end func(*Node) error) (all error) {
	for _, m := range c.Members {
		if err := end(m); !errors.Is(err, ErrNotRunning) {
			all = errors.Join(all, err)
		}
	}
	return all
}

// URLs lists the members' client URLs.
func (c *Cluster) URLs() []string {
	var u []string
	for _, m := range c.Members {
		u = append(u, m.ClientURL)
	}
	return u
}

// PIDs returns the members' process IDs.
func (c *Cluster) PIDs() []int {
	var all []int
	for _, m := range c.Members {
		all = append(all, m.PID())
	}
	return all
}

// IsLeader reports whether the member considers itself the leader.
func (m *Node) IsLeader(ctx context.Context) (bool, error) {
	if m.Program.V3 {
		metrics, err := m.Metrics(ctx)
		return metrics["etcd_server_is_leader"] == 1, err
	}
	var self struct{ State string }
	err := m.query(ctx, "/v2/stats/self", &self)
	return self.State == "StateLeader", err
}

// Leader waits until a running member reports that it is the leader, and returns that member.
func (c *Cluster) Leader(ctx context.Context) (leader *Node, err error) {
	err = Retry(ctx, func() error {
		all := errors.New("no member is the leader")
		for _, m := range c.Members {
			if !m.Running() {
				continue
			}
			leads, err := m.IsLeader(ctx)
			all = errors.Join(all, err)
			if leads {
				leader = m
				return nil
			}
		}
		return all
	})
	return leader, err
}

// Follower returns a running follower, once there is a leader.
func (c *Cluster) Follower(ctx context.Context) (*Node, error) {
	leader, err := c.Leader(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range c.Members {
		if m != leader && m.Running() {
			return m, nil
		}
	}
	return nil, errors.New("find a follower: the leader is the only running member; start more members")
}

// maxRetryInterval is the maximum interval between a leader's attempts to reach a failed member, in both Holdfast and
// etcd.
const maxRetryInterval = 11 * time.Second

// AfterRetry waits for the leader's next failed attempt to reach a member that is down. Restarting the member then is
// the worst case, because the delay until the next attempt is longest. AfterRetry also returns after 11 seconds without
// a failure.
func (c *Cluster) AfterRetry(ctx context.Context) error {
	for before, end := uint64(math.MaxUint64), time.Now().Add(maxRetryInterval); time.Now().Before(end) &&
		Sleep(ctx, pollInterval); {
		leader, err := c.Leader(ctx)
		if err != nil {
			return err
		}
		var stats struct {
			Followers map[string]struct{ Counts struct{ Fail uint64 } }
		}
		err = leader.query(ctx, "/v2/stats/leader", &stats)
		failed := uint64(0)
		for _, f := range stats.Followers {
			failed += f.Counts.Fail
		}
		if err != nil || failed > before {
			return err
		}
		before = failed
	}
	return ctx.Err()
}

// Sleep waits for d. It returns false if ctx is done first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// Retry calls f every 20 ms until it succeeds. If ctx is done first, the error wraps that of ctx and the last one of f.
func Retry(ctx context.Context, f func() error) error {
	for err := f(); err != nil; err = f() {
		if !Sleep(ctx, pollInterval) {
			return fmt.Errorf("%w (%w)", ctx.Err(), err)
		}
	}
	return nil
}
