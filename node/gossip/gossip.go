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

	"holdfast/node/internal/cluster"

	"github.com/hashicorp/memberlist"
)

// KeyBytes is the length of an encryption key in bytes.
const KeyBytes = 32

const (
	// leaveTimeout bounds the wait for a leave announcement to be broadcast.
	leaveTimeout = time.Second
	// joinTimeout bounds one attempt to contact a node.
	joinTimeout = 2 * time.Second
)

// Gossip implements cluster.Gossip.
type Gossip struct {
	list  *memberlist.Memberlist
	nodes *nodeTable
}

// Options configures the gossip transport.
type Options struct {
	// Listen lists the peer addresses (host:port) on which the node also listens for UDP packets.
	Listen []string
	// Keys lists the keys accepted for decryption. The first key is used for encryption. An empty key or list means no
	// encryption.
	Keys [][]byte
	// RequireTLS is set if the peer port requires TLS. Unencrypted UDP packets are then neither sent nor accepted, and
	// without a key, packets are sent over peer connections.
	RequireTLS bool
}

// sendsOverTLS reports whether packets are sent over peer connections instead of UDP.
func (o Options) sendsOverTLS() bool {
	encrypts := len(o.Keys) > 0 && len(o.Keys[0]) > 0
	return o.RequireTLS && !encrypts
}

// Start starts gossiping on behalf of the node cfg.Self.
func Start(cfg cluster.GossipConfig, options Options) (*Gossip, error) {
	nodes := newNodeTable(cfg)
	if err := nodes.setSelf(cfg.Self); err != nil {
		return nil, err
	}
	packets, err := newTransport(cfg, options)
	if err != nil {
		return nil, err
	}

	listConfig := memberlist.DefaultLANConfig()
	listConfig.Name = cfg.Self.PeerAddr
	listConfig.Transport = packets
	listConfig.Delegate = nodes
	listConfig.Events = nodes
	listConfig.Merge = nodes
	listConfig.Alive = nodes
	listConfig.ProtocolVersion = protocolVersion
	listConfig.TCPTimeout = joinTimeout
	listConfig.EnableCompression = false // see filter.go
	listConfig.Logger = log.New(&logFilter{out: cfg.Delegate, noUDP: options.sendsOverTLS()}, "", 0)

	var list *memberlist.Memberlist
	if err = useKeys(listConfig, options.Keys); err == nil {
		list, err = memberlist.Create(listConfig)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("gossip: %w", err), packets.Shutdown())
	}
	return &Gossip{list: list, nodes: nodes}, nil
}

// useKeys configures memberlist's encryption. An empty key stands for plaintext: in the first position it disables
// the encryption of outgoing messages, and in any position it allows unencrypted incoming messages.
func useKeys(config *memberlist.Config, keys [][]byte) (err error) {
	nonEmpty := slices.DeleteFunc(slices.Clone(keys), func(key []byte) bool { return len(key) == 0 })
	if len(nonEmpty) == 0 {
		return nil
	}
	config.Keyring, err = memberlist.NewKeyring(nonEmpty, nonEmpty[0])
	config.GossipVerifyOutgoing = len(keys[0]) > 0
	config.GossipVerifyIncoming = len(nonEmpty) == len(keys)
	return err
}

// Join implements cluster.Gossip. If the host name resolves to several addresses, Join succeeds if any of them can be
// joined.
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
		failures = append(failures, explainJoinError(err))
	}
	return fmt.Errorf("join %s: %w", addr, errors.Join(failures...))
}

// explainJoinError converts memberlist's join error to an error with a suggested fix.
func explainJoinError(err error) error {
	if first := errors.Unwrap(err); first != nil {
		err = first // memberlist returns a list of errors
	}
	_, text, _ := strings.Cut(err.Error(), ": ") // strip the prefix "failed to join ADDRESS"
	if cause, found := strings.CutPrefix(text, cluster.ErrTwoClusters.Error()); found {
		return fmt.Errorf("%w%s", cluster.ErrTwoClusters, cause) // memberlist does not wrap the original error
	}
	switch {
	case text == cluster.ErrNotJoined.Error():
		return cluster.ErrNotJoined
	case isKeyError(text):
		return errors.New(
			"the --encrypt keys do not match, or only one node has a key; start both nodes with the same --encrypt key")
	case strings.HasPrefix(text, "remote error: ") || strings.HasPrefix(text, "Node '"):
		// The rest of the text is controlled by the remote node.
		return errors.New("the gossip state exchange was rejected; upgrade all nodes to the same version")
	}
	if i := strings.LastIndex(text, "dial tcp"); i > 0 {
		text = text[i:] // drop the prefix, which repeats the address
	}
	return errors.New(text + "; specify the peer address of a running member")
}

// isKeyError reports whether text is a memberlist decryption error. These errors have no distinct type.
func isKeyError(text string) bool {
	return strings.Contains(text, "decrypt") || strings.Contains(text, "encrypt")
}

// Nodes implements cluster.Gossip.
func (g *Gossip) Nodes() []cluster.Node { return g.nodes.all() }

// Update implements cluster.Gossip.
func (g *Gossip) Update(self cluster.Node) {
	if err := g.nodes.setSelf(self); err != nil {
		g.nodes.cfg.Delegate.Warnf("%v", err)
		return
	}
	// The update is queued immediately. An error only means that it has not been sent yet.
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
	// Broadcast the Leaving status first, so that other nodes can distinguish a graceful leave from a failure.
	if err := g.list.UpdateNode(leaveTimeout); err != nil {
		return fmt.Errorf("gossip: leave: %w", err)
	}
	if err := g.list.Leave(leaveTimeout); err != nil {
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
