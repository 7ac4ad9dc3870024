package kernel

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// field is a line of a worked example: a description, and the bytes that the documentation
// shows for it.
type field struct {
	name  string
	bytes string
}

// example formats the fields in hex. It checks first that together they are the bytes that the
// package writes.
func example(t *testing.T, written []byte, fields []field) string {
	var out strings.Builder
	var all []byte
	for _, f := range fields {
		all = append(all, f.bytes...)
		for i := 0; i < len(f.bytes); i += 16 {
			name := f.name
			if i > 0 {
				name = ""
			}
			line := fmt.Sprintf("% -48x %s", f.bytes[i:min(i+16, len(f.bytes))], name)
			out.WriteString(strings.TrimRight(line, " ") + "\n")
		}
	}
	require.Equal(t, written, all)
	return out.String()
}

var (
	exampleSession = ClockSession{Term: 3}
	exampleCommand = withTTL(&KeyCommand{Op: OpCompareAndSwap, Path: "/lock", Value: "me", PrevValue: "you", PrevIndex: 300}, 60)
	exampleMember  = Member{ID: 0x8e9e05c52164694d, UID: 1, Name: "n1", PeerURLs: []string{"http://a:2380"}}
)

func formatCommand(t *testing.T) string {
	b, err := AppendCommand(nil, exampleCommand)
	require.NoError(t, err)
	return example(t, b, []field{
		{"family 1, v2 keys", "\x01"},
		{"operation 5, compare and swap", "\x05"},
		{"access revision 0", "\x00"},
		{"flags: time to live", "\x08"},
		{"path /lock", "\x05/lock"},
		{"value me", "\x02me"},
		{"60 seconds to live", "\x3c"},
		{"previous value you", "\x03you"},
		{"previous index 300", "\xac\x02"},
	})
}

func formatBatch(t *testing.T) string {
	b := batch(t, exampleSession, 1500, &KeyCommand{Op: OpSet, Path: "/a", Value: "x"}, &Expire{})
	return example(t, b, []field{
		{"version 2", "\x02"},
		{"kind 0, batch", "\x00"},
		{"session: term 3", "\x03"},
		{"session: restore count 0", "\x00"},
		{"1,500 ns since its opening", "\xdc\x0b"},
		{"2 commands", "\x02"},
		{"family 1, payload of 11 bytes", "\x01\x0b"},
		{"set, access revision 0, no flags, path /a, value x", "\x01\x00\x00\x02/a\x01x"},
		{"no time to live, previous value or index", "\x00\x00\x00"},
		{"family 1, payload of 1 byte: expire", "\x01\x01\x08"},
	})
}

func formatOpening(t *testing.T) string {
	return example(t, AppendOpening(nil, exampleSession, 1000), []field{
		{"version 2", "\x02"},
		{"kind 1, opening", "\x01"},
		{"session: term 3", "\x03"},
		{"session: restore count 0", "\x00"},
		{"wall clock 1,000 ns after 1970 began", "\xd0\x0f"},
	})
}

func formatMember(t *testing.T) string {
	return example(t, appendMember(nil, &exampleMember), []field{
		{"id 8e9e05c52164694d", "\x8e\x9e\x05\xc5\x21\x64\x69\x4d"},
		{"UID 1", "\x01"},
		{"name n1", "\x02n1"},
		{"one peer URL", "\x01\x0dhttp://a:2380"},
		{"no client URLs", "\x00"},
	})
}

func formatEvent(t *testing.T) string {
	e := &Event{
		Action: ActionUpdate, Index: 9, Clock: Clock{Now: 300, WallOffset: -1},
		Node: &Node{Path: "/k", Value: "new", Created: 7, Modified: 9, Deadline: 1300},
		Prev: &Node{Path: "/k", Value: "old", Created: 7, Modified: 7},
	}
	return example(t, AppendEvent(nil, e), []field{
		{"action 3, update", "\x03"},
		{"flags: a node, a previous node", "\x03"},
		{"index 9", "\x09"},
		{"cluster time 300 ns", "\xac\x02"},
		{"wall offset -1 ns", "\x01"},
		{"node: a deadline; /k", "\x02\x02/k"},
		{"value new", "\x03new"},
		{"created 7, modified 9", "\x07\x09"},
		{"deadline 1,300 ns", "\x94\x0a"},
		{"previous node: no flags; /k", "\x00\x02/k"},
		{"value old", "\x03old"},
		{"created 7, modified 7", "\x07\x07"},
	})
}

func formatSecret(t *testing.T) string {
	return example(t, appendSecret([]byte{recordSecret}, &Secret{"db.key", "\x01\x02\x03"}), []field{
		{"K", "K"},
		{"name db.key", "\x06db.key"},
		{"3 bytes of ciphertext", "\x03\x01\x02\x03"},
	})
}

func formatAccess(t *testing.T) string {
	a := &Access{Revision: 7, Enabled: true, Users: []User{{Name: "root", Password: "\x01\x02", Roles: []string{"root"}}}, Roles: []Role{{Name: "guest", Read: []string{"/*"}}}, Tokens: []Token{{"id", "\x03", "guest", 300, ""}}}
	return example(t, appendAccess(nil, recordAccess, a), []field{
		{"A, revision 7", "A\x07"},
		{"flags: authentication is on", "\x01"},
		{"one user: root", "\x01\x04root"},
		{"2 bytes of password hash", "\x02\x01\x02"},
		{"a list, one role: root", "\x01\x01\x04root"},
		{"one role: guest", "\x01\x05guest"},
		{"a list, reads /*", "\x01\x01\x02/*"},
		{"no list of what it writes", "\x00"},
		{"one token: id", "\x01\x02id"},
		{"one byte of hash, role guest", "\x01\x03\x05guest"},
		{"expires 300 seconds after 1970 began", "\xac\x02"},
		{"no creator", "\x00"},
	})
}

func formatSnapshot(t *testing.T) string {
	l := &leader{t: t, s: New()}
	l.entry(AppendOpening(nil, exampleSession, 1000))
	l.session, l.elapsed = exampleSession, 300
	l.must(&AddMember{Member: exampleMember})
	l.resize(1)
	l.must(set("/d/k", "v"))
	records := []field{
		{"record of 39 bytes: S, applied log index 4, store index 2", "\x27S\x04\x02"},
		{"history hash", string(binary.BigEndian.AppendUint64(nil, l.s.HistoryHash()))},
		{"session: term 3, restore count 0", "\x03\x00"},
		{"cluster time 300 ns, opened at 0", "\xac\x02\x00"},
		{"wall clock there, 1,000 ns", "\xd0\x0f"},
		{"event history for 1 event", "\x01"},
		{"last UID 1", "\x01"},
		{"no quota, feature level 0", "\x00\x00"},
		{"no lineage", string(make([]byte, 16))},
		{"no cluster version", "\x00"},
		{"record of 29 bytes: M, id", "\x1dM\x8e\x9e\x05\xc5\x21\x64\x69\x4d"},
		{"UID 1, name n1", "\x01\x02n1"},
		{"one peer URL, no client URLs", "\x01\x0dhttp://a:2380\x00"},
		{"record of 8 bytes: N, directory, /d, no value, created 2, modified 2", "\x08N\x01\x02/d\x00\x02\x02"},
		{"record of 11 bytes: N, no flags, /d/k, value v, created 2, modified 2", "\x0bN\x00\x04/d/k\x01v\x02\x02"},
		{"record of 18 bytes: E, set, a node, index 2", "\x12E\x01\x01\x02"},
		{"cluster time 300 ns, wall offset 1,000 ns", "\xac\x02\xd0\x0f"},
		{"node: no flags, /d/k, value v, created 2, modified 2", "\x00\x04/d/k\x01v\x02\x02"},
		{"record of 8 bytes: Z, 1 member, none removed, 2 nodes, 1 event", "\x08Z\x01\x00\x02\x01"},
		{"no secrets, no labels, access revision 0", "\x00\x00\x00"},
	}
	var body []byte
	for _, f := range records {
		body = append(body, f.bytes...)
	}
	sum := crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli))
	return example(t, snapshotBytes(t, l.s), append([]field{
		{"magic", "HOLDFAST"},
		{"version 2", "\x02"},
		{fmt.Sprintf("block of %d bytes", len(body)), string(binary.BigEndian.AppendUint32(nil, uint32(len(body))))},
		{"CRC-32C of them", string(binary.BigEndian.AppendUint32(nil, sum))},
	}, records...))
}

// TestFormat compares the annotated examples in testdata/format.txt with what the code writes.
func TestFormat(t *testing.T) {
	const golden = "testdata/format.txt"
	got := strings.Join([]string{
		"# opening\n" + formatOpening(t), "# batch\n" + formatBatch(t), "# command\n" + formatCommand(t),
		"# member\n" + formatMember(t), "# event\n" + formatEvent(t), "# secret\n" + formatSecret(t),
		"# access\n" + formatAccess(t), "# snapshot\n" + formatSnapshot(t),
	}, "\n")
	if *rewrite {
		require.NoError(t, os.WriteFile(golden, []byte(got), 0o644))
		return
	}
	want, err := os.ReadFile(golden)
	require.NoError(t, err)
	assert.Equal(t, string(want), got, "if the change is intended, run the test with -rewrite")
}

// docs/formats.md states the limits that the decoders enforce.
func TestFormatLimitsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../docs/formats.md")
	require.NoError(t, err)
	for _, limit := range []string{"4,096", "12 MiB", "16 KiB", "512 components", "1,024", "65,664", "256 secrets", "256 KiB"} {
		assert.Contains(t, string(page), limit)
	}
	assert.Equal(t, []int{4096, 12 << 20, 16 << 10, 512, 1024, 1024, 65664, 256}, []int{MaxCommandsPerEntry, MaxCommandBytes, MaxPathBytes, MaxDepth, MaxURLBytes, MaxRemovedMembers, MaxSecretBytes, MaxSecrets})
}
