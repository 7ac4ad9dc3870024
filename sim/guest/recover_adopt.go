//go:build wasip1

package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"holdfast/jepsen"
	"holdfast/node"
	"holdfast/node/bootstrap"
	"holdfast/node/gossip"

	"github.com/valyala/fasthttp"
)

// The servers of the cluster that a drill recovers through the bootstrap API.
const (
	firstName  = "first"
	secondName = "second"
	secondIP   = "10.0.6.1"
)

// startServer starts a server that finds its cluster by gossip. adjust, if not nil, changes its settings.
func (d *drill) startServer(name, ip string, adjust func(*node.Config)) *server {
	return d.start(name, ip, func(cfg *node.Config) {
		asServer(cfg)
		if adjust != nil {
			adjust(cfg)
		}
	})
}

func asServer(cfg *node.Config) {
	cfg.Mode = node.ModeServer
	cfg.QuotaBytes = 0
	cfg.StartGossip = startPrivateGossip
}

// startPrivateGossip starts gossip on a drill's network, which has no UDP. With RequireTLS, packets travel over peer
// connections.
func startPrivateGossip(c node.GossipConfig) (node.Gossip, error) {
	return gossip.Start(c, gossip.Options{RequireTLS: true})
}

// adopt makes an idle server recover the cluster from the data in dir, with recover_cluster.
func (d *drill) adopt(dir string) {
	s := d.startServer(firstName, d.IP, nil)
	if !d.Interrupted && node.HasMember(dir) {
		for _, path := range []string{"relative", "/missing", dir + "/member/id", dir} {
			body := fmt.Appendf(nil, `{"cluster":{"name":"drill"},"node":{"paths":{"persistent_path":%q}},%s}`,
				path, rootCredentials)
			if status, response := s.send("POST", "/v1/bootstrap/validate/create_cluster", body); status != fasthttp.StatusNotAcceptable {
				must("validate the path "+path, fmt.Errorf("status %d: %s", status, response))
			}
		}
	}
	body := fmt.Appendf(nil,
		`{"recovery_filename":%q,"node":{"identity":{"rack_id":"drill"},"paths":{"ephemeral_path":"/"}}}`, dir)
	if s.Bootstrap().Status().State != bootstrap.Completed {
		s.request("POST", "/v1/bootstrap/recover_cluster", body)
	}
	await("recover_cluster", func() bool {
		status := s.Bootstrap().Status()
		if status.State == bootstrap.Failed {
			must("recover_cluster", fmt.Errorf("%v", status.Details))
		}
		return status.State == bootstrap.Completed
	})
	if v := s.awaitReady().Member().Applied(); uint64(v.AppliedIndex) < d.Applied || len(v.Members) != 1 {
		must("recover_cluster", fmt.Errorf("%d members at log index %d; expected one member and at least index %d",
			len(v.Members), v.AppliedIndex, d.Applied))
	}
	if !d.Interrupted {
		d.regrow(s)
	}
}

var (
	rootCredentials = fmt.Sprintf(`"credentials":{"username":%q,"password":%[1]q}`, jepsen.Root)
	rootJoin        = node.Credential{Authorization: jepsen.Authorization(jepsen.Root)}
)

// regrow adds a second server to a recovered cluster with authentication, loses that cluster again while the first
// server is rejoining, and recovers from the first server. Each step that could create two clusters, or that lacks
// root's consent, must be rejected.
func (d *drill) regrow(first *server) {
	ctx := context.Background()
	root := node.Embedder()
	dir := dataDir(firstName)
	first.request("PUT", fmt.Sprint("/v2/quota?force=true&bytes=", drillQuota), nil)
	if access := first.Member().Access(); !access.Enabled {
		if access.User(jepsen.Root) == nil {
			first.request("PUT", "/v2/auth/users/root", fmt.Appendf(nil, `{"user":%q,"password":%[1]q}`, jepsen.Root))
		}
		first.request("PUT", "/v2/auth/enable", nil)
	}
	// A member keeps a URL that was set by "member update", and the drill's network does not resolve host names.
	if self, url := first.Member().Applied().Members[0], "http://"+d.IP+":2380"; self.PeerURLs[0] != url {
		first.request("PUT", fmt.Sprintf("/v2/members/%x", self.ID), fmt.Appendf(nil, `{"peerURLs":[%q]}`, url))
	}

	second := d.startServer(secondName, secondIP, func(cfg *node.Config) {
		cfg.Bootstrap, cfg.RetryJoin = true, []string{d.IP + ":2380"}
	})
	impostor := node.Caller{Authorization: []byte(jepsen.Authorization(jepsen.Root + ":wrong"))}
	mustFail("join with a wrong password", second.Join(ctx, impostor, d.IP), node.ErrNoConsent)
	mustFail("add a server as a guest", first.Join(ctx, node.Caller{}, secondIP), node.ErrNoConsent)
	must("add a server", first.Join(ctx, root, secondIP))
	second.awaitReady().request("PUT", "/v2/keys/drill?value=kept", nil)
	mustFail("force-leave of a running server", first.ForceLeave(ctx, root, secondName, false), node.ErrAlive)
	mustFail("force-leave of an unknown node", first.ForceLeave(ctx, root, "unknown", false), node.ErrNoNode)
	other := d.startServer("other", "10.0.6.2", func(cfg *node.Config) {
		cfg.Mode, cfg.Datacenter = node.ModeClient, "other"
	})
	mustFail("join from another datacenter", other.Join(ctx, root, d.IP), node.ErrTwoClusters)
	other.stop()
	other = d.startServer("other", "10.0.6.2", func(cfg *node.Config) { cfg.Mode = node.ModeClient })
	must("join a client agent", other.Join(ctx, root, d.IP))
	other.stop()

	first.stop()
	mustFail("recover next to a running member", d.checkRecovery(dir), node.ErrMajority)
	first = d.startServer(firstName, d.IP, func(cfg *node.Config) { cfg.Bootstrap = true }).awaitReady()
	must("leave", first.Leave(ctx, root))
	first.stop()
	mustFail("recover after leaving a running cluster", d.checkRecovery(dir), node.ErrMajority)

	first = d.startServer(firstName, d.IP, func(cfg *node.Config) { cfg.Bootstrap = true })
	if _, err := first.Authorize(node.Caller{}, node.Root); err == nil || first.Member() != nil {
		must("restart after leaving", errors.New("the server created a cluster, or is no longer protected by its users"))
	}
	first.stop()
	first = d.startServer(firstName, d.IP, func(cfg *node.Config) {
		cfg.Join, cfg.JoinCredential = []string{secondIP + ":2380"}, rootJoin
	})
	select {
	case <-first.Joined():
	case <-time.After(drillTimeout):
		must("rejoin", context.DeadlineExceeded)
	}
	first.stop() // usually before it has a new copy of the data
	second.stop()

	must("recover during a join", d.recover(dir, 0))
	first = d.startServer(firstName, d.IP, nil).awaitReady()
	first.request("GET", "/v2/keys/drill", nil)
	d.joinFromOldCluster()
	mustFail("leave as the only voter", first.Leave(ctx, root), node.ErrStillMember)
}

// joinFromOldCluster checks that the second server cannot join the cluster that has replaced its own. If it still lists
// the first server as a member, it may meet that cluster and stop at any time.
func (d *drill) joinFromOldCluster() {
	const step = "join the recovered cluster from the old one"
	var superseded atomic.Bool
	second := d.launch(secondName, secondIP, asServer, func(err error) {
		mustFail("run "+secondName, err, node.ErrSuperseded)
		superseded.Store(true)
	})
	await("start "+secondName, func() bool { return len(second.open) > 0 || superseded.Load() })
	if superseded.Load() {
		return
	}
	switch err := second.Join(context.Background(), node.Embedder(), d.IP); {
	case err == nil:
		mustFail(step, err, node.ErrTwoClusters)
	case !errors.Is(err, node.ErrTwoClusters):
		await(fmt.Sprintf("%s: stop after the error %q", step, err), superseded.Load)
	}
}
