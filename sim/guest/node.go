//go:build wasip1

package main

import (
	"fmt"
	"net"
	"time"

	"holdfast/node"
	"holdfast/node/gossip"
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
	knobs, err := note.ParseKnobs(args[1])
	if err != nil {
		return fmt.Errorf("guest: node: %w", err)
	}
	cfg := configure(flags.Name, flags.IP, knobs, transport.TCP())
	enableBackup(cfg, knobs.Schedule, callLocation)
	cfg.Mode = node.ModeServer
	cfg.PeerURLs = []string{"http://" + flags.Advertise + ":2380"}
	cfg.LookupHost = net.DefaultResolver.LookupHost
	cfg.DeadServerAfter = flags.DeadAfter
	cfg.Bootstrap = flags.Bootstrap
	cfg.BootstrapExpect = flags.Expect
	cfg.Join = flags.Join
	cfg.RetryJoin = flags.RetryJoin
	cfg.StartGossip = func(c node.GossipConfig) (node.Gossip, error) {
		noteServerIdentity(c.Self)
		g, err := gossip.Start(c, gossip.Options{Listen: cfg.ListenPeer})
		return observedGossip{Gossip: g}, err
	}
	run := daemonConfig(knobs)
	run.OpsPorts = func() ([]net.Listener, error) {
		l, err := cfg.Network.Listen(fmt.Sprint(flags.IP, ":", note.OpsPort))
		return []net.Listener{l}, err
	}
	run.Started = noteStarted
	if flags.Client {
		cfg.Mode = node.ModeClient
		run.Waiting = func() { go noteServers(run.Node.Upstream()) }
	}
	interrupted, err := onSignal(flags.IP, note.LeavePort)
	if err != nil {
		return err
	}
	note.ApplyOverrides(cfg)
	run.Node, run.Leave = node.New(*cfg), interrupted.Done()
	return serve(flags.IP, *cfg, run)
}

// observedGossip reports the identity that a server advertises to the simulator.
type observedGossip struct{ node.Gossip }

// Update implements node.Gossip.
func (g observedGossip) Update(self node.Info) {
	noteServerIdentity(self)
	g.Gossip.Update(self)
}

func noteServerIdentity(self node.Info) {
	if self.Role == node.RoleServer {
		noteIdentity(self.Cluster, self.Member)
	}
}

func noteStarted(m *node.Member) { noteIdentity(m.Status().ClusterID, m.ID()) }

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
