package process

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"
)

// MaxMembers is the maximum size of a cluster on one machine.
const MaxMembers = 7

// Cluster is a static cluster whose members all run the same program.
type Cluster struct {
	Members []*Member
}

// StartCluster starts n members, named n1 to nN, under dir and waits until all are ready. The extra arguments are
// appended to each command line. On error, no process is left running.
func StartCluster(ctx context.Context, p Program, dir string, n int, extra ...string) (*Cluster, error) {
	if n < 1 || n > MaxMembers {
		return nil, fmt.Errorf("start cluster: invalid size %d; must be between 1 and %d members", n, MaxMembers)
	}
	c := &Cluster{}
	var initial []string
	for i := range n {
		m, err := New(p, dir, fmt.Sprintf("n%d", i+1))
		if err != nil {
			return nil, err
		}
		c.Members = append(c.Members, m)
		initial = append(initial, m.Name+"="+m.PeerURL)
	}
	for _, m := range c.Members {
		if m.Extra = append([]string{"--initial-cluster", strings.Join(initial, ","), "--initial-cluster-state", "new"}, extra...); p.Consul {
			m.Extra = append(c.consulPeers(), extra...)
		}
	}
	if err := c.startAll(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("start cluster of %s: %w", p.Title, err), c.KillAll())
	}
	return c, nil
}

func (c *Cluster) startAll(ctx context.Context) error {
	for _, m := range c.Members {
		if err := m.Start(); err != nil {
			return err
		}
	}
	for _, m := range c.Members {
		if err := m.WaitReady(ctx); err != nil {
			return err
		}
	}
	for _, m := range c.Members {
		if m.program.V3 || m.program.Consul {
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
		m.Extra = append(m.Extra, append([]string{"--listen-client-urls", m.ClientURL + "," + url, "--advertise-client-urls", url}, flags...)...)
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

// waitPublished waits until m lists every member's client URLs. Members publish their URLs through the log after
// starting, which would otherwise advance the index in the middle of a test.
func (c *Cluster) waitPublished(ctx context.Context, m *Member) error {
	for {
		published := 0
		var list struct {
			Members []struct{ ClientURLs []string }
		}
		body, status, err := Fetch(ctx, m.ClientURL+"/v2/members")
		if err == nil {
			err = json.Unmarshal(body, &list)
		}
		for _, x := range list.Members {
			if len(x.ClientURLs) > 0 {
				published++
			}
		}
		if published == len(c.Members) {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait until %s lists all members: %d of %d, status %d: %w", m.Name, published, len(c.Members), status, errors.Join(ctx.Err(), err))
		case <-time.After(pollInterval):
		}
	}
}

// KillAll kills all running members with SIGKILL.
func (c *Cluster) KillAll() error {
	var all error
	for _, m := range c.Members {
		if err := m.Kill(); err != nil && !errors.Is(err, ErrNotRunning) {
			all = errors.Join(all, err)
		}
	}
	return all
}

// StopAll stops all running members with SIGTERM.
func (c *Cluster) StopAll() error {
	var all error
	for _, m := range c.Members {
		if err := m.Stop(); err != nil && !errors.Is(err, ErrNotRunning) {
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
func (m *Member) IsLeader(ctx context.Context) (bool, error) {
	if m.program.Consul {
		leader, err := m.consulLeader(ctx)
		return port(leader) == port(m.PeerURL), err
	}
	if m.program.V3 {
		metrics, err := m.Metrics(ctx)
		return metrics["etcd_server_is_leader"] == 1, err
	}
	body, status, err := Fetch(ctx, m.ClientURL+"/v2/stats/self")
	if err != nil {
		return false, err
	}
	var self struct {
		State string `json:"state"`
	}
	if err := json.Unmarshal(body, &self); err != nil {
		return false, fmt.Errorf("query the state of %s: status %d: %w", m.Name, status, err)
	}
	return self.State == "StateLeader", nil
}

// Leader waits until a running member reports that it is the leader, and returns that member.
func (c *Cluster) Leader(ctx context.Context) (*Member, error) {
	for {
		var last error
		for _, m := range c.Members {
			if !m.Running() {
				continue
			}
			leads, err := m.IsLeader(ctx)
			if leads {
				return m, nil
			}
			if err != nil {
				last = err
			}
		}
		select {
		case <-ctx.Done():
			return nil, errors.Join(fmt.Errorf("find the leader: %w", ctx.Err()), last)
		case <-time.After(pollInterval):
		}
	}
}

// Follower returns a running follower, once there is a leader.
func (c *Cluster) Follower(ctx context.Context) (*Member, error) {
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
	enough := time.After(maxRetryInterval)
	for before := uint64(math.MaxUint64); ; {
		leader, err := c.Leader(ctx)
		if err != nil {
			return err
		}
		failed, err := leader.failures(ctx)
		if err != nil {
			return err
		}
		if failed > before {
			return nil
		}
		before = failed
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for a failure of %s: %w", leader.Name, ctx.Err())
		case <-enough:
			return nil
		case <-time.After(pollInterval):
		}
	}
}

// failures returns the leader's total number of failed attempts to send entries to followers.
func (m *Member) failures(ctx context.Context) (sum uint64, err error) {
	body, status, err := Fetch(ctx, m.ClientURL+"/v2/stats/leader")
	if err != nil {
		return 0, err
	}
	var stats struct {
		Followers map[string]struct{ Counts struct{ Fail uint64 } }
	}
	if err := json.Unmarshal(body, &stats); err != nil {
		return 0, fmt.Errorf("query the followers of %s: status %d: %w", m.Name, status, err)
	}
	for _, f := range stats.Followers {
		sum += f.Counts.Fail
	}
	return sum, nil
}
