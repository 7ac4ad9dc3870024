package gossip

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"holdfast/node/cluster"
)

// KeyBytes is the length of a key.
const KeyBytes = 32

const (
	// leaveTime limits how long a node waits until another knows that it leaves.
	leaveTime = time.Second
	// joinTime limits one attempt to reach a node.
	joinTime = 2 * time.Second
)

// Gossip implements cluster.Gossip.
type Gossip struct {
	list  *memberlist.Memberlist
	nodes *nodes
}

// Options configure how gossip is sent.
type Options struct {
	// Listen has the host:port of the peer ports, where the node also listens for UDP packets.
	Listen []string
	// Keys are all accepted, and the first one encrypts. An empty key, or an empty list, stands for no encryption.
	Keys [][]byte
	// RequireTLS is set if the peer port requires TLS. Unencrypted UDP would bypass that, so it is neither sent nor
	// accepted: without a key, packets use peer connections.
	RequireTLS bool
}

// Start starts the gossip of a node.
func Start(cfg cluster.GossipConfig, o Options) (*Gossip, error) {
	n := newNodes(cfg)
	if err := n.setSelf(cfg.Self); err != nil {
		return nil, err
	}
	t, err := newTransport(cfg, o)
	if err != nil {
		return nil, err
	}
	mc := memberlist.DefaultLANConfig()
	mc.Name, mc.Transport = cfg.Self.PeerAddr, t
	mc.Delegate, mc.Events, mc.Merge, mc.Alive = n, n, n, n
	mc.ProtocolVersion = protocolVersion
	mc.TCPTimeout = joinTime
	mc.EnableCompression = false // see filter.go
	mc.Logger = log.New(&logFilter{logf: cfg.Logf, noUDP: o.RequireTLS && (len(o.Keys) == 0 || len(o.Keys[0]) == 0)}, "", 0)
	var list *memberlist.Memberlist
	if err = useKeys(mc, o.Keys); err == nil {
		list, err = memberlist.Create(mc)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("gossip: %w", err), t.Shutdown())
	}
	return &Gossip{list, n}, nil
}

func useKeys(mc *memberlist.Config, keys [][]byte) (err error) {
	known := slices.DeleteFunc(slices.Clone(keys), func(k []byte) bool { return len(k) == 0 })
	if len(known) == 0 {
		return nil
	}
	mc.Keyring, err = memberlist.NewKeyring(known, known[0])
	mc.GossipVerifyOutgoing, mc.GossipVerifyIncoming = len(keys[0]) > 0, len(known) == len(keys)
	return err
}

// Join implements cluster.Gossip. A host name may stand for several addresses. It is enough to reach
// one of them.
func (g *Gossip) Join(ctx context.Context, addr string) error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("join %s: %w; use the form HOST:PORT", addr, err)
	}
	ips, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	if err != nil {
		return fmt.Errorf("join %s: %w; specify the peer address of a member", addr, err)
	}
	var failures []error
	for _, ip := range ips {
		_, err := g.list.Join([]string{net.JoinHostPort(ip.String(), port)})
		if err == nil {
			return nil
		}
		failures = append(failures, explain(err))
	}
	return fmt.Errorf("join %s: %w", addr, errors.Join(failures...))
}

// explain returns the cause of a failed join, with what to do.
func explain(err error) error {
	if first := errors.Unwrap(err); first != nil {
		err = first // memberlist returns a list of errors
	}
	_, text, _ := strings.Cut(err.Error(), ": ") // after "failed to join ADDRESS"
	if cause, found := strings.CutPrefix(text, cluster.ErrTwoClusters.Error()); found {
		return fmt.Errorf("%w%s", cluster.ErrTwoClusters, cause) // memberlist keeps only the text
	}
	switch {
	case text == cluster.ErrNotJoined.Error():
		return cluster.ErrNotJoined
	case isKeyError(text):
		return errors.New("the --encrypt keys do not match, or only one node has a key; start both nodes with the same --encrypt key")
	case strings.HasPrefix(text, "remote error: ") || strings.HasPrefix(text, "Node '"): // the other node chose the rest
		return errors.New("the gossip state exchange was rejected; upgrade all nodes to the same version")
	}
	if i := strings.LastIndex(text, "dial tcp"); i > 0 {
		text = text[i:] // the rest repeats the address
	}
	return errors.New(text + "; specify the peer address of a running member")
}

// isKeyError recognizes memberlist's errors about messages that it cannot decrypt. They have no type.
func isKeyError(text string) bool {
	return strings.Contains(text, "decrypt") || strings.Contains(text, "encrypt")
}

// Nodes implements cluster.Gossip.
func (g *Gossip) Nodes() []cluster.Node { return g.nodes.all() }

// Update implements cluster.Gossip.
func (g *Gossip) Update(self cluster.Node) {
	if err := g.nodes.setSelf(self); err != nil {
		g.nodes.cfg.Logf("%v", err)
		return
	}
	// The update is queued at once. The error only says that it is not sent yet.
	_ = g.list.UpdateNode(time.Nanosecond)
}

// Forget implements cluster.Gossip.
func (g *Gossip) Forget(peerAddr string) { g.nodes.forget(peerAddr) }

// Leave implements cluster.Gossip.
func (g *Gossip) Leave() error {
	self := g.nodes.self()
	self.Status = cluster.Leaving
	if err := g.nodes.setSelf(self); err != nil {
		return err
	}
	// The last message says only that this node is gone. The one before says that it leaves.
	if err := g.list.UpdateNode(leaveTime); err != nil {
		return fmt.Errorf("gossip: leave: %w", err)
	}
	if err := g.list.Leave(leaveTime); err != nil {
		return fmt.Errorf("gossip: leave: %w", err)
	}
	return nil
}

// Close implements cluster.Gossip.
func (g *Gossip) Close() error {
	if err := g.list.Shutdown(); err != nil {
		return fmt.Errorf("gossip: stop: %w", err)
	}
	return nil
}
