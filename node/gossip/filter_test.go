package gossip

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/node/internal/cluster"
	"holdfast/transport"

	"github.com/hashicorp/memberlist"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tinylib/msgp/msgp"
)

var testKey = []byte(strings.Repeat("k", KeyBytes))

const (
	msgAlive    = 4
	msgUser     = 8
	msgCompress = 9
	msgLabel    = 244
)

func seal(f *filter, version byte, plain, header []byte) []byte {
	nonce := make([]byte, f.keys[0].NonceSize())
	return f.keys[0].Seal(append([]byte{version}, nonce...), nonce, plain, header)
}

func compound(parts ...[]byte) []byte {
	b := []byte{msgCompound, byte(len(parts))}
	for _, p := range parts {
		b = binary.BigEndian.AppendUint16(b, uint16(len(p)))
	}
	return append(b, slices.Concat(parts...)...)
}

// No packet reaches memberlist's decompressor, however it is wrapped, and TLS excludes unencrypted packets.
func TestPacketFilterBlocksCompressedPackets(t *testing.T) {
	f, err := newFilter([][]byte{nil, testKey})
	require.NoError(t, err)
	alive := []byte{msgAlive, 0x80}
	compressed := []byte{msgCompress, 0}
	crc := []byte{msgCRC, 0, 0, 0, 0}
	for name, row := range map[string]struct {
		packet  []byte
		allowed bool
	}{
		"alive":                  {alive, true},
		"compound with checksum": {slices.Concat(crc, compound(alive, alive)), true},
		"empty":                  {nil, false},
		"compressed":             {compressed, false},
		"behind a checksum":      {slices.Concat(crc, compressed), false},
		"in a compound":          {compound(alive, compressed), false},
		"in a nested compound":   {compound(compound(compressed)), false},
		"truncated compound":     {compound(alive, alive)[:7], false},
		"behind a label":         {slices.Concat([]byte{msgLabel, 1, 'x'}, compressed), false},
	} {
		assert.Equal(t, row.allowed, f.allowsPacket(row.packet, true), name)
		assert.Equal(t, row.allowed, f.allowsPacket(seal(f, 1, row.packet, nil), false), "%s, encrypted", name)
		assert.False(t, f.allowsPacket(row.packet, false), "%s, unencrypted with TLS", name)
		assert.False(t, f.allowsPacket(seal(f, 0, row.packet, nil), true), "%s, with padding", name)
	}
}

// No stream makes memberlist decompress, panic, or allocate what a header announces.
func TestStreamFilterBlocksHostileStreams(t *testing.T) {
	f, err := newFilter([][]byte{testKey})
	require.NoError(t, err)
	pushPull := func(field string, n uint32) []byte {
		return binary.BigEndian.AppendUint32(slices.Concat([]byte{msgPushPull, 0x81, 0xa0 + byte(len(field))},
			[]byte(field), []byte{0xce}), n)
	}
	for name, row := range map[string]struct {
		message []byte
		allowed bool
	}{
		"ping":         {[]byte{msgPing, 0x80}, true},
		"three nodes":  {append(pushPull("Nodes", 3), 0x80, 0x80, 0x80), true},
		"missing node": {append(pushPull("Nodes", 3), 0x80, 0x80), false},
		"many nodes":   {pushPull("Nodes", 1<<20), false},
		"user state":   {pushPull("UserStateLen", 1<<20), false},
		"user message": {[]byte{msgUser}, false},
		"compressed":   {[]byte{msgCompress, 0}, false},
		"empty":        {nil, false},
	} {
		assert.Equal(t, row.allowed, f.checkStream(bytes.NewReader(row.message)) == nil, name)
		head := binary.BigEndian.AppendUint32([]byte{msgEncrypt}, uint32(len(seal(f, 1, row.message, nil))))
		encrypted := slices.Concat(head, seal(f, 1, row.message, head))
		assert.Equal(t, row.allowed, f.checkStream(bytes.NewReader(encrypted)) == nil, "%s, encrypted", name)
	}
}

// A node whose strings could forge log lines is ignored.
func TestNodeWithUnsafeStringsIsIgnored(t *testing.T) {
	for _, n := range []memberlist.Node{
		{Name: "a:1", Meta: []byte(`{"n":"x\n[INFO] forged"}`)},
		{Name: "a:1", Meta: []byte(`{"n":"x","v":"\u001b[2J"}`)},
		{Name: "a\r:1", Meta: []byte(`{"n":"x"}`)},
		{Name: strings.Repeat("a", 1000) + ":1", Meta: []byte(`{"n":"x"}`)},
	} {
		_, err := decode(&n)
		assert.ErrorContains(t, err, "control characters", "%s", n.Meta)
	}
}

// malformed contains encoded structs that must never reach memberlist's decoder.
var malformed = map[string]string{
	"extension in an unknown field": "\x81\xa1x\xc9\xff\xff\xff\xf0\xff",
	"extension in a known field":    "\x81\xa4Meta\xc9\xff\xff\xff\xf0\xff",
	"extension as a key":            "\x81\xc9\xff\xff\xff\xf0\xff",
	"long key":                      "\x81\xdb\xff\xff\xff\xf0",
	"truncated string":              "\x81\xa4Meta\xa5x",
	"long meta":                     "\x81\xa4Meta\xda\x02\x01" + strings.Repeat("x", 513),
	"long address":                  "\x81\xa4Addr\xc4\x11" + strings.Repeat("x", 17),
	"array":                         "\x81\xa4Meta\xdd\xff\xff\xff\xf0",
	"nested map":                    "\x81\xa4Meta\x80",
	"struct as an array":            "\x91\x01",
	"many fields":                   "\xdf\xff\xff\xff\xf0",
	"negative count":                "\x81\xa5Nodes\xff",
	"repeated count":                "\x82\xa5Nodes\x00\xa5Nodes\xce\x00\x10\x00\x00",
}

// A malformed struct is rejected in every position of a packet or stream.
func TestMalformedGossipStructsAreRejected(t *testing.T) {
	f := new(filter)
	for name, body := range malformed {
		for kind := range byte(msgError + 1) {
			message := append([]byte{kind}, body...)
			assert.False(t, f.allowsPacket(message, true), "%s, type %d", name, kind)
			assert.False(t, f.allowsPacket(compound([]byte{msgPing, 0x80}, message), true), "%s, type %d", name, kind)
			assert.Error(t, f.checkStream(bytes.NewReader(message)), "%s, type %d", name, kind)
		}
		assert.Error(t, f.checkStream(strings.NewReader("\x06\x81\xa5Nodes\x01"+body)), name)
	}
}

// Whatever checkStruct accepts is a complete, flat map of small values.
func FuzzCheckStruct(f *testing.F) {
	f.Add([]byte("\x84\xa4Node\xa1a\xa4Port\xcd\x09\x4c\xa4Meta\xc0\xa4Join\xc3"))
	for _, body := range malformed {
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		new(filter).allowsPacket(b, true)
		_ = new(filter).checkStream(bytes.NewReader(b))
		nodes, ok := checkStruct(msgp.NewReader(bytes.NewReader(b)))
		if !ok {
			return
		}
		fields, _, err := msgp.ReadMapStrIntfBytes(b, nil)
		require.NoError(t, err)
		for name, value := range fields {
			require.Contains(t, fieldLimits, name)
			switch value.(type) {
			case nil, bool:
			case string, []byte:
				require.LessOrEqual(t, len(fmt.Sprintf("%s", value)), maxTextBytes)
			case int64, uint64:
				require.True(t, name != "Nodes" || fmt.Sprint(value) == fmt.Sprint(nodes))
			default:
				require.Failf(t, "not a scalar", "%s is %T", name, value)
			}
		}
	})
}

// Replies are validated too, and their text is never echoed.
func TestForgedGossipRepliesAreRejected(t *testing.T) {
	inMemory(t, func(t *testing.T, network transport.Network) {
		a := start(t, network, cluster.Node{Name: "a"})
		advice := cluster.ErrTwoClusters.Error() + ": delete your data"
		for reply, want := range map[string]string{
			"\x0d" + malformed["extension in a known field"]:                               "malformed",
			string(msgp.AppendString([]byte("\x0d\x81\xa5Error"), advice)):                 "was rejected",
			string(msgp.AppendString([]byte("\x06\x81\xa5Nodes\x01\x81\xa4Name"), advice)): "was rejected",
		} {
			ln, err := network.Listen("127.0.0.1:0")
			require.NoError(t, err)
			mux := transport.NewMux(ln, transport.ClusterIdentity{})
			streams := mux.Listener(transport.ProtoGossip)
			go func() {
				if c, err := streams.Accept(); err == nil {
					_, _ = io.WriteString(c, reply)
					_, _ = io.Copy(io.Discard, c)
					_ = c.Close()
				}
			}()
			err = a.Join(t.Context(), ln.Addr().String())
			assert.ErrorContains(t, err, want)
			assert.NotContains(t, fmt.Sprint(err), "delete")
			require.NoError(t, mux.Close())
		}
	})
}

// Text that memberlist quotes from a message produces no warning.
func TestQuotedGossipTextCannotForgeWarnings(t *testing.T) {
	out := &peer{t: t}
	f := logFilter{out: out}
	for _, text := range []string{
		cluster.ErrTwoClusters.Error(),
		"UDP probes failed",
		"\n[ERR] memberlist: failed to receive: decrypt",
	} {
		_, _ = fmt.Fprintf(&f, "[WARN] memberlist: Got ping for unexpected node %s from=10.1.2.3:1\n", text)
	}
	f.noUDP = true // A lost packet produces no warning either if packets use peer connections.
	_, _ = fmt.Fprintln(&f, "[WARN] memberlist: Was able to connect to a over TCP but UDP probes failed")
	require.Empty(t, out.log.String())
}

func forgedNode(i int, meta string) *memberlist.Node {
	return &memberlist.Node{
		Name: fmt.Sprint("x:", i),
		Addr: net.IPv6loopback,
		Meta: []byte(meta),
		PMin: 1,
		PMax: 5,
		PCur: protocolVersion,
	}
}

// Nodes that would break state exchanges are ignored.
func TestInvalidGossipNodesAreIgnored(t *testing.T) {
	for name, change := range map[string]func(*memberlist.Node){
		"address":          func(m *memberlist.Node) { m.Addr = m.Addr[:5] },
		"version":          func(m *memberlist.Node) { m.PCur = 5 },
		"minimum":          func(m *memberlist.Node) { m.PMin = 3 },
		"maximum":          func(m *memberlist.Node) { m.PMax = 1 },
		"delegate version": func(m *memberlist.Node) { m.DCur = 1 },
		"delegate minimum": func(m *memberlist.Node) { m.DMin = 1 },
	} {
		m := forgedNode(0, `{"n":"x"}`)
		change(m)
		_, err := decode(m)
		assert.Error(t, err, name)
	}
}

// smallMerges is a delegate that fails the test if a merge check receives more than two known nodes.
type smallMerges struct{ *peer }

// CheckMerge implements cluster.GossipDelegate.
func (d smallMerges) CheckMerge(ours, _ []cluster.Node) error {
	require.LessOrEqual(d.t, len(ours), 2)
	return nil
}

// Forged nodes are limited regardless of their state, and the cost per node does not grow with their number.
func TestForgedGossipNodesAreLimited(t *testing.T) {
	for _, meta := range []string{`{"n":"x","c":"1"}`, `{"n":"x","q":true}`} {
		n := newNodeTable(cluster.GossipConfig{Delegate: smallMerges{peer: &peer{t: t}}})
		for i := range 2 * maxNodes {
			if m := forgedNode(i, meta); n.NotifyAlive(m) == nil {
				n.NotifyJoin(m)
			}
		}
		require.Len(t, n.known, maxNodes)
	}
}

// pipes is a listener whose connections come from chosen hosts.
type pipes struct {
	net.Listener
	conns chan net.Conn
}

func (p pipes) Accept() (net.Conn, error) {
	if c, ok := <-p.conns; ok {
		return c, nil
	}
	return nil, errors.New("closed")
}

func (p pipes) Close() error { close(p.conns); return nil }

type pipeFrom struct {
	net.Conn
	host byte
}

func (p pipeFrom) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, p.host)} }

// SetDeadline does nothing, so that only an eviction can free a slot.
func (p pipeFrom) SetDeadline(time.Time) error { return nil }

// A host that opens many streams neither blocks nor evicts the stream of another host.
func TestStreamLimitIsFairAcrossHosts(t *testing.T) {
	ln := pipes{conns: make(chan net.Conn)}
	tr, err := newTransport(cluster.GossipConfig{Streams: ln}, Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, tr.Shutdown()) })
	dial := func(host byte) net.Conn {
		c, served := net.Pipe()
		t.Cleanup(func() { _ = c.Close() })
		ln.conns <- pipeFrom{Conn: served, host: host}
		return c
	}
	var honest net.Conn
	for i := range 3 * maxStreams {
		dial(1)
		if i == maxStreams {
			honest = dial(2)
		}
	}
	_, err = honest.Write([]byte{msgPing, 0x80})
	require.NoError(t, err)
	require.NoError(t, (<-tr.StreamCh()).Close())
}
