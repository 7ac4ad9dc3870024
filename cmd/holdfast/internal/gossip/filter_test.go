package gossip

import (
	"bytes"
	"encoding/binary"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/memberlist"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/kernel/cluster"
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
func TestPacketFilter(t *testing.T) {
	f, err := newFilter([][]byte{nil, testKey})
	require.NoError(t, err)
	alive, compressed, crc := []byte{msgAlive, 0}, []byte{msgCompress, 0}, []byte{msgCRC, 0, 0, 0, 0}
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
func TestStreamFilter(t *testing.T) {
	f, err := newFilter([][]byte{testKey})
	require.NoError(t, err)
	pushPull := func(field string, n uint32) []byte {
		return binary.BigEndian.AppendUint32(slices.Concat([]byte{msgPushPull, 0x81, 0xa0 + byte(len(field))}, []byte(field), []byte{0xce}), n)
	}
	for name, row := range map[string]struct {
		message []byte
		allowed bool
	}{
		"ping":         {[]byte{msgPing}, true},
		"three nodes":  {pushPull("Nodes", 3), true},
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

// With peer TLS and no key, a node opens no UDP socket.
func TestNoUDPWithoutKey(t *testing.T) {
	a := startWith(t, cluster.Node{Name: "a"}, Options{RequireTLS: true})
	udp, err := net.ListenPacket("udp", a.addr)
	require.NoError(t, err)
	require.NoError(t, udp.Close())
}

// A node whose strings could forge log lines is ignored.
func TestUnsafeStrings(t *testing.T) {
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
