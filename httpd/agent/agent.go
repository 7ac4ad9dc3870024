package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"holdfast/httpd"
	"holdfast/node/cluster"
	"holdfast/node/replica"
)

// drainTime is how long a stopping member waits for running requests.
const drainTime = 2 * time.Second

// Config configures Run. OpsPorts, Leave, Waiting and Started may be nil.
type Config struct {
	Member cluster.Config
	// Server is a server without a replica.
	Server *httpd.Server
	// ClientPorts and OpsPorts open the listeners. ClientPorts is called twice: at the start to
	// find a port that is in use, and again when this node can answer.
	ClientPorts, OpsPorts func() ([]net.Listener, error)
	// Leave is closed to make this node leave its cluster and stop. It has no effect after the end of Run's context.
	Leave <-chan struct{}
	// Waiting is called when all ports of an idle server or a client agent are served.
	Waiting func(*cluster.Agent)
	// Started is called when the member serves clients at all ports.
	Started func(*cluster.Member)
	Logf    func(format string, args ...any)
}

// Run runs a node until ctx ends, the node has left its cluster or was removed from it, or a port fails.
// Then it stops: the server finishes running requests, for up to drainTime, and the log is closed. If ctx
// ends, a member stays in its cluster.
//
// The ops ports are served at once. The client ports open only when the member has read its disk,
// which may take seconds. Until then connections are refused, so that clients try another member
// at once, and so do load balancers with any kind of check. An idle server and a client agent open them
// at once, since they have to be told what to join.
func Run(ctx context.Context, cfg Config) error {
	p := &ports{failed: make(chan error, 1)}
	fatal := cfg.Member.Fatal
	cfg.Member.Fatal = func(err error) {
		if errors.Is(err, replica.ErrRemoved) { // nothing is wrong with this member, so it answers what it has read
			p.fail(err)
			return
		}
		fatal(err)
	}
	a, err := start(ctx, &cfg, p)
	if err != nil {
		if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
			err = nil // it was stopped while it started
		}
		err = errors.Join(err, cfg.Server.Shutdown(context.Background()))
		p.serving.Wait()
		return err
	}
	err = run(ctx, &cfg, a, p)
	draining, cancel := context.WithTimeout(context.Background(), drainTime)
	defer cancel()
	// Requests that take longer are aborted. That is logged, but it is not an error of Run.
	if aborted := cfg.Server.Shutdown(draining); aborted != nil {
		cfg.Logf("%v", aborted)
	}
	err = errors.Join(err, a.Close())
	p.serving.Wait()
	return err
}

// start starts the node and opens its ports.
func start(ctx context.Context, cfg *Config, p *ports) (*cluster.Agent, error) {
	// Report a client port in use before the slow part.
	probes, err := cfg.ClientPorts()
	if err == nil {
		err = closeAll(probes)
	}
	if err != nil {
		return nil, err
	}
	if cfg.OpsPorts != nil {
		ops, err := cfg.OpsPorts()
		if err != nil {
			return nil, err
		}
		p.serve(ops, cfg.Server.ServeOps)
	}
	a, err := cluster.StartAgent(ctx, cfg.Member)
	if err != nil {
		return nil, err
	}
	if ctx.Err() != nil { // it was stopped while it read its disk
		return nil, cmp.Or(a.Close(), ctx.Err())
	}
	cfg.Server.SetAgent(a)
	member := a.Member()
	clients, err := cfg.ClientPorts()
	if err != nil {
		return nil, errors.Join(err, a.Close())
	}
	if member != nil {
		cfg.Server.SetReplica(member.Replica())
	}
	p.serve(clients, cfg.Server.Serve)
	switch {
	case member != nil && cfg.Started != nil:
		cfg.Started(member)
	case member == nil && cfg.Waiting != nil:
		cfg.Waiting(a)
	}
	return a, nil
}

// run returns when the node should stop.
func run(ctx context.Context, cfg *Config, a *cluster.Agent, p *ports) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	background, cancel := context.WithCancel(ctx)
	defer cancel()
	joined := make(chan error, 1)
	if a.Member() == nil {
		wg.Go(func() { joined <- waitForCluster(background, cfg, a) })
	}
	for leave := cfg.Leave; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-a.Ended():
			return nil
		case err := <-joined:
			if err != nil {
				return err
			}
		case err := <-p.failed:
			cfg.Logf("stopping: %v", err)
			return err
		case <-leave:
			if ctx.Err() != nil { // the signal that stops a node ends the wait for the one that makes it leave
				return nil
			}
			leave = nil
			wg.Go(func() { _ = a.Leave(replica.Internal(background)) }) // which logs its error, and ends this node in any case
		}
	}
}

// waitForCluster serves clients when an idle server has become a member.
func waitForCluster(ctx context.Context, cfg *Config, a *cluster.Agent) error {
	member, err := a.Wait(ctx)
	if err != nil || member == nil {
		return err
	}
	cfg.Server.SetReplica(member.Replica())
	if cfg.Started != nil {
		cfg.Started(member)
	}
	return nil
}

// ports are the listeners that are served.
type ports struct {
	failed  chan error // the first failure, or the removal of the member
	serving sync.WaitGroup
}

func (p *ports) serve(listeners []net.Listener, serve func(net.Listener) error) {
	for _, l := range listeners {
		p.serving.Go(func() {
			if err := serve(l); err != nil {
				p.fail(fmt.Errorf("serve %s: %w", l.Addr(), err))
			}
		})
	}
}

func (p *ports) fail(err error) {
	select {
	case p.failed <- err:
	default:
	}
}

func closeAll(list []net.Listener) error {
	var err error
	for _, l := range list {
		err = errors.Join(err, l.Close())
	}
	return err
}
