package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

	"holdfast/httpd"
	"holdfast/httpd/agent"
	"holdfast/httpd/antfly"
	"holdfast/httpd/consul"
	"holdfast/httpd/etcdv2"
	"holdfast/httpd/etcdv3"
	"holdfast/httpd/inspect"
	"holdfast/httpd/openapi"
	"holdfast/httpd/ops"
	"holdfast/httpd/redis"
	"holdfast/internal/logs"
	"holdfast/node"
)

// Mount adds Holdfast's APIs, except for the web console, and the client agent to a node's server.
func Mount(s *httpd.Server, n *node.Node, cfg ops.Config, v3 etcdv3.Config) {
	clientAgent := agent.New(n, s)
	s.SetAgent(clientAgent)
	s.Mount(
		etcdv2.API(n),
		etcdv3.API(n, clientAgent, v3),
		consul.API(n),
		antfly.API(n),
		redis.API(n),
		ops.API(n, clientAgent, cfg),
		inspect.API(n, s),
		openapi.API(),
	)
}

// RunConfig configures Run. Node, Server and ClientPorts are required.
type RunConfig struct {
	// Node must not have been started, and Server must not have any routes yet.
	Node   *node.Node
	Server *httpd.Server
	Ops    ops.Config
	V3     etcdv3.Config
	// Console, if not nil, is mounted after the other APIs. It is the result of console.API.
	Console *httpd.API
	// ClientPorts and OpsPorts open the listeners.
	ClientPorts, OpsPorts func() ([]net.Listener, error)
	// HTTPOnlyPorts, if not nil, is like ClientPorts, but opens the listeners for [httpd.Server.ServeHTTPOnly].
	HTTPOnlyPorts func() ([]net.Listener, error)
	// StartContext, if not nil, replaces Run's context for [node.Node.Start]. If it is done first, Run returns that error.
	StartContext context.Context
	// Leave is closed to make the node leave its cluster and stop. It has no effect once Run's context is done.
	Leave <-chan struct{}
	// Waiting is called once an idle server or a client agent is serving all its ports. Started is called once the node
	// is a member.
	Waiting func()
	Started func(*node.Member)
	Log     *logs.Logger
}

// CheckPorts opens and closes the client ports. Call it before Run, so that a port conflict is reported while the disk is
// still unchanged.
func (cfg *RunConfig) CheckPorts() error {
	if err := checkListen(cfg.ClientPorts); err != nil || cfg.HTTPOnlyPorts == nil {
		return err
	}
	return checkListen(cfg.HTTPOnlyPorts)
}

// Run runs a node until ctx is done, the node has left its cluster or was removed from it, or a port fails. It then
// lets running requests finish, for up to [httpd.ShutdownTimeout], transfers leadership if the node is the leader, and
// closes the node. If ctx is done, a member stays in its cluster.
//
// The operations ports open immediately. The client ports open only after the node has read its disk, which may take
// seconds. Until then connections are refused, so that clients and load balancers try another member without delay.
func Run(ctx context.Context, cfg RunConfig) error {
	Mount(cfg.Server, cfg.Node, cfg.Ops, cfg.V3)
	if cfg.Console != nil {
		cfg.Server.Mount(cfg.Console)
	}
	openPorts := &ports{failed: make(chan error, 1)}
	err := start(ctx, &cfg, openPorts)
	switch {
	case err == nil:
		err = run(ctx, &cfg, openPorts)
	case ctx.Err() != nil && errors.Is(err, ctx.Err()):
		err = nil // the node was stopped during startup
	}
	if shutdownErr := cfg.Server.Shutdown(context.Background()); shutdownErr != nil { // not a failure of the node
		cfg.Log.Warnf("%v", shutdownErr)
	}
	if m := cfg.Node.Member(); m != nil {
		if stepDownErr := m.StepDown(); stepDownErr != nil {
			cfg.Log.Warnf("stopping without a complete leadership transfer: %v", stepDownErr)
		}
	}
	err = errors.Join(err, cfg.Node.Close())
	openPorts.serving.Wait()
	return err
}

// start opens the operations ports, starts the node and then opens the client ports.
func start(ctx context.Context, cfg *RunConfig, openPorts *ports) error {
	if cfg.OpsPorts != nil {
		if err := openPorts.open(cfg.OpsPorts, cfg.Server.ServeOps); err != nil {
			return err
		}
	}
	if err := cfg.Node.Start(cmp.Or(cfg.StartContext, ctx)); err != nil {
		return err
	}
	if err := openPorts.open(cfg.ClientPorts, cfg.Server.Serve); err != nil {
		return err
	}
	if cfg.HTTPOnlyPorts == nil {
		return nil
	}
	return openPorts.open(cfg.HTTPOnlyPorts, cfg.Server.ServeHTTPOnly)
}

// checkListen returns an error if the listeners cannot be opened.
func checkListen(listen func() ([]net.Listener, error)) error {
	listeners, err := listen()
	if err != nil {
		return err
	}
	return closeAll(listeners)
}

// run blocks until the node should stop. It returns the failure that caused the stop, if any.
func run(ctx context.Context, cfg *RunConfig, openPorts *ports) error {
	var leaving sync.WaitGroup
	defer leaving.Wait()
	leaveCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	n := cfg.Node
	if n.Member() == nil && cfg.Waiting != nil {
		cfg.Waiting()
	}

	// Each of these channels is set to nil once it has been handled. All other cases stop the node.
	leave := cfg.Leave
	joined := n.Joined()
	for {
		var err error
		select {
		case <-ctx.Done():
		case <-n.Done():
			err = n.Err()
		case err = <-openPorts.failed:
		case <-joined:
			joined = nil
			go n.Member().RecordOutages()
			if cfg.Started != nil {
				cfg.Started(n.Member())
			}
			continue
		case <-leave:
			if ctx.Err() == nil { // canceling ctx may also close Leave, but the node must then stay in its cluster
				leave = nil
				// Leave logs its error and always closes Done.
				leaving.Go(func() { _ = n.Leave(leaveCtx, node.Embedder()) })
				continue
			}
		}
		if err != nil {
			cfg.Log.Warnf("stopping: %v", err)
		}
		return err
	}
}

// ports tracks the goroutines that serve the listeners.
type ports struct {
	failed  chan error // the first failure
	serving sync.WaitGroup
}

// open opens listeners and serves each in its own goroutine. The first failure is sent to p.failed, and later ones are
// dropped.
func (p *ports) open(listen func() ([]net.Listener, error), serve func(net.Listener) error) error {
	listeners, err := listen()
	if err != nil {
		return err
	}
	for _, l := range listeners {
		p.serving.Go(func() {
			if err := serve(l); err != nil {
				select {
				case p.failed <- fmt.Errorf("serve %s: %w", l.Addr(), err):
				default:
				}
			}
		})
	}
	return nil
}

func closeAll(list []net.Listener) error {
	var err error
	for _, l := range list {
		err = errors.Join(err, l.Close())
	}
	return err
}
