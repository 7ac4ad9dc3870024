//go:build wasip1

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"
	"unsafe"

	"holdfast/httpd/daemon"
	"holdfast/node"
	"holdfast/sim/engine/simnet"
	"holdfast/sim/internal/note"
	"holdfast/transport"
)

// gossipNode runs a server or a client agent that finds its cluster by gossip.
func gossipNode(args []string) error {
	if len(args) != 2 {
		return fmt.Errorf("guest: node: invalid arguments %q; expected FLAGS KNOBS", args)
	}
	flags, err := note.ParseNodeFlags(args[0])
	if err != nil {
		return fmt.Errorf("guest: node: %w", err)
	}
	cfg, err := configure(flags.Name, flags.IP, args[1], resolvingNetwork{simnet.Host()})
	if err != nil {
		return fmt.Errorf("guest: node: %w", err)
	}
	cfg.Mode = node.ModeServer
	cfg.PeerURLs = []string{"http://" + flags.Advertise + ":2380"}
	cfg.LookupHost = lookupHost
	cfg.DeadServerAfter = flags.DeadAfter
	cfg.Bootstrap = flags.Bootstrap
	cfg.BootstrapExpect = flags.Expect
	cfg.Join = flags.Join
	cfg.RetryJoin = flags.RetryJoin
	cfg.StartGossip = func(c node.GossipConfig) (node.Gossip, error) {
		return startGossip(c, flags.GossipInterval, flags.FailAfter), nil
	}
	var run daemon.Config
	run.OpsPorts = func() ([]net.Listener, error) {
		l, err := cfg.Network.Listen(fmt.Sprint(flags.IP, ":", note.OpsPort))
		return []net.Listener{l}, err
	}
	run.Started = func(m *node.Member) { noteIdentity(m.Status().ClusterID, m.ID()) }
	if flags.Client {
		cfg.Mode = node.ModeClient
		run.Waiting = func() { go noteServers(run.Node.Upstream()) }
	}
	interrupted, err := onSignal(flags.IP, note.LeavePort)
	if err != nil {
		return err
	}
	run.Node, run.Leave = node.New(*cfg), interrupted.Done()
	return serve(flags.IP, *cfg, run)
}

func noteIdentity(cluster, member uint64) {
	if cluster != 0 {
		note.Send(note.Identity, fmt.Sprintf("%x %x", cluster, member))
	}
}

// noteServers sends a Connected note once the client agent has found a server.
func noteServers(a node.Upstream) {
	for len(a.ServerURLs()) == 0 {
		time.Sleep(200 * time.Millisecond)
	}
	note.Send(note.Connected, "")
}

//go:wasmimport sim lookup_host
func hostLookup(name string, p unsafe.Pointer, n int32) int32

// lookupHost queries the simulator's DNS.
func lookupHost(_ context.Context, host string) ([]string, error) {
	if net.ParseIP(host) != nil {
		return []string{host}, nil
	}
	var b [256]byte
	n := hostLookup(host, unsafe.Pointer(&b[0]), int32(len(b)))
	if n <= 0 {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return strings.Fields(string(b[:n])), nil
}

// eachAddress resolves "host:port" and calls try with each address until a call succeeds.
func eachAddress(ctx context.Context, addr string, try func(addr string) error) error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return err
	}
	ips, errs := lookupHost(ctx, host)
	for _, ip := range ips {
		if err = try(net.JoinHostPort(ip, port)); err == nil {
			return nil
		}
		errs = errors.Join(errs, err)
	}
	return errs
}

// resolvingNetwork wraps a network so that Dial resolves host names.
type resolvingNetwork struct{ transport.Network }

// Dial implements transport.Network.
func (r resolvingNetwork) Dial(ctx context.Context, addr string) (c net.Conn, err error) {
	err = eachAddress(ctx, addr, func(addr string) (err error) {
		c, err = r.Network.Dial(ctx, addr)
		return err
	})
	return c, err
}
