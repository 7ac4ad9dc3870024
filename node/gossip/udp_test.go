package gossip

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"holdfast/node/internal/cluster"
	"holdfast/transport"

	"github.com/stretchr/testify/require"
)

// startUDP starts a node with real sockets.
func startUDP(t *testing.T, node cluster.Node, keys ...[]byte) *peer {
	t.Helper()
	return startWith(t, transport.TCP(), node, Options{Keys: keys})
}

func TestNodesDiscoverEachOtherOverUDP(t *testing.T) {
	for name, o := range map[string]Options{
		"udp":       {},
		"encrypted": {RequireTLS: true, Keys: [][]byte{testKey}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testNodes(t, transport.TCP(), o)
		})
	}
}

// The error for a UDP port that is in use includes the port and a suggested fix.
func TestUDPPortInUseErrorSuggestsFix(t *testing.T) {
	a := startUDP(t, cluster.Node{Name: "a"}, nil)
	ln, err := transport.TCP().Listen("127.0.0.1:0")
	require.NoError(t, err)
	mux := transport.NewMux(ln, transport.ClusterIdentity{})
	defer mux.Close()
	_, err = Start(cluster.GossipConfig{
		Self:    cluster.Node{PeerAddr: a.addr},
		Streams: mux.Listener(transport.ProtoGossip),
	}, Options{Listen: []string{a.addr}})
	require.ErrorContains(t, err, "address already in use")
	require.ErrorContains(t, err, "for UDP; free the port")
}

// A node starts even if its advertised name does not resolve, and packets can be addressed by host name.
func TestNodeStartsWithUnresolvableAdvertisedName(t *testing.T) {
	startWith(t, transport.TCP(), cluster.Node{Name: "a", Role: cluster.RoleServer, PeerAddr: "not..in.dns"}, Options{})

	named := startWith(t, transport.TCP(), cluster.Node{Name: "b", Role: cluster.RoleServer, PeerAddr: "localhost"}, Options{})
	other := startUDP(t, cluster.Node{Name: "c", Role: cluster.RoleServer})
	require.NoError(t, joins(named, other))
	self := named.list.LocalNode()
	require.True(t, self.Addr.IsUnspecified())
	require.Eventually(t, func() bool {
		_, err := other.list.Ping(self.Name, &net.UDPAddr{IP: self.Addr, Port: int(self.Port)})
		return err == nil
	}, limit, time.Millisecond)
}

// If the keys differ or only one side has a key, both the join error and the other side's log report the mismatch.
func TestGossipKeyMismatchIsReportedOnBothSides(t *testing.T) {
	key := func(b byte) []byte { return []byte(strings.Repeat(string(rune(b)), KeyBytes)) }
	a := startUDP(t, cluster.Node{Name: "a"}, key(1))
	same := startUDP(t, cluster.Node{Name: "b"}, key(1))
	require.NoError(t, joins(same, a))
	a.waitForNode(same.addr, func(n cluster.Node) bool { return n.Name == "b" })
	other := startUDP(t, cluster.Node{Name: "c"}, key(2))
	none := startUDP(t, cluster.Node{Name: "d"}, nil)
	for _, pair := range [][2]*peer{{other, a}, {none, a}, {a, none}} {
		require.ErrorContains(t, joins(pair[0], pair[1]), "start both nodes with the same --encrypt key")
		pair[1].logged("start all nodes with the same --encrypt key")
	}
	require.Len(t, a.Nodes(), 2)
}

// A key is added or rotated in three steps. During each step, nodes can communicate with those still on the previous
// step, and afterward only the new key is accepted.
func TestGossipContinuesDuringKeyRotation(t *testing.T) {
	before := []byte(nil)
	next := []byte(strings.Repeat("k", KeyBytes))
	steps := [][][]byte{{before}, {before, next}, {next, before}, {next}}
	var last *peer
	for i, keys := range steps {
		p := startUDP(t, cluster.Node{Name: fmt.Sprint(i)}, keys...)
		if last != nil {
			require.NoError(t, joins(p, last))
			require.NoError(t, joins(last, p))
			last.waitForNode(p.addr, func(n cluster.Node) bool { return n.Status == cluster.Alive })
			last.end()
		}
		last = p
	}
	require.ErrorContains(t, joins(startUDP(t, cluster.Node{Name: "old"}), last), "the same --encrypt key")
}

// The error for an unreachable node includes its address and the cause.
func TestJoinErrorIdentifiesUnreachableNode(t *testing.T) {
	a := startUDP(t, cluster.Node{Name: "a"}, nil)
	gone := startUDP(t, cluster.Node{Name: "b"}, nil)
	gone.end()
	err := joins(a, gone)
	require.ErrorContains(t, err, "join "+gone.addr+": dial tcp")
	require.ErrorContains(t, err, "connection refused")
	require.ErrorContains(t, a.Join(context.Background(), "127.0.0.1"), "use the form HOST:PORT")
}

// With peer TLS and no key, a node opens no UDP socket.
func TestGossipOpensNoUDPSocketWithoutEncryptionKey(t *testing.T) {
	a := startWith(t, transport.TCP(), cluster.Node{Name: "a"}, Options{RequireTLS: true})
	udp, err := net.ListenPacket("udp", a.addr)
	require.NoError(t, err)
	require.NoError(t, udp.Close())
}
