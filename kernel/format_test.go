package kernel

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
	"strings"
	"testing"

	"holdfast/internal/golden"
	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"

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
	exampleCommand = withTTL(&KeyCommand{
		Op:        OpCompareAndSwap,
		Path:      "/lock",
		Value:     "me",
		PrevValue: "you",
		PrevIndex: 300,
	}, 60)
	exampleMember = Member{ID: 0x8e9e05c52164694d, UID: 1, Name: "n1", PeerURLs: []string{"http://a:2380"}}
)

func formatCommand(t *testing.T) string {
	b, err := AppendCommand(nil, exampleCommand)
	require.NoError(t, err)
	return example(t, b, []field{
		{name: "family 1, v2 keys", bytes: "\x01"},
		{name: "operation 5, compare and swap", bytes: "\x05"},
		{name: "access revision 0", bytes: "\x00"},
		{name: "flags: time to live", bytes: "\x08"},
		{name: "path /lock", bytes: "\x05/lock"},
		{name: "value me", bytes: "\x02me"},
		{name: "60 seconds to live", bytes: "\x3c"},
		{name: "previous value you", bytes: "\x03you"},
		{name: "previous index 300", bytes: "\xac\x02"},
	})
}

func formatBatch(t *testing.T) string {
	b := batch(t, exampleSession, 1500, &KeyCommand{Op: OpSet, Path: "/a", Value: "x"}, &Expire{})
	return example(t, b, []field{
		{name: "version 5", bytes: "\x05"},
		{name: "kind 0, batch", bytes: "\x00"},
		{name: "session: term 3", bytes: "\x03"},
		{name: "session: restore count 0", bytes: "\x00"},
		{name: "1,500 ns since its opening", bytes: "\xdc\x0b"},
		{name: "wall clock 0 ms after 1970 began", bytes: "\x00"},
		{name: "2 commands", bytes: "\x02"},
		{name: "family 1, payload of 11 bytes", bytes: "\x01\x0b"},
		{name: "set, access revision 0, no flags, path /a, value x", bytes: "\x01\x00\x00\x02/a\x01x"},
		{name: "no time to live, previous value or index", bytes: "\x00\x00\x00"},
		{name: "family 1, payload of 1 byte: expire", bytes: "\x01\x01\x08"},
	})
}

func formatOpening(t *testing.T) string {
	return example(t, AppendOpening(nil, exampleSession, 1000), []field{
		{name: "version 5", bytes: "\x05"},
		{name: "kind 1, opening", bytes: "\x01"},
		{name: "session: term 3", bytes: "\x03"},
		{name: "session: restore count 0", bytes: "\x00"},
		{name: "wall clock 1,000 ns after 1970 began", bytes: "\xd0\x0f"},
	})
}

func formatMember(t *testing.T) string {
	return example(t, appendMember(nil, &exampleMember), []field{
		{name: "id 8e9e05c52164694d", bytes: "\x8e\x9e\x05\xc5\x21\x64\x69\x4d"},
		{name: "UID 1", bytes: "\x01"},
		{name: "name n1", bytes: "\x02n1"},
		{name: "one peer URL", bytes: "\x01\x0dhttp://a:2380"},
		{name: "no client URLs", bytes: "\x00"},
	})
}

func formatEvent(t *testing.T) string {
	e := &tree.Event{
		Action: tree.ActionUpdate, Index: 9, Clock: clustertime.Clock{Now: 300, WallOffset: -1},
		Node: &tree.Node{Path: "/k", Value: "new", Created: 7, Modified: 9, Deadline: 1300},
		Prev: &tree.Node{Path: "/k", Value: "old", Created: 7, Modified: 7},
	}
	return example(t, tree.AppendEvent(nil, e), []field{
		{name: "action 3, update", bytes: "\x03"},
		{name: "flags: a node, a previous node", bytes: "\x03"},
		{name: "index 9", bytes: "\x09"},
		{name: "cluster time 300 ns", bytes: "\xac\x02"},
		{name: "wall offset -1 ns", bytes: "\x01"},
		{name: "node: a deadline; /k", bytes: "\x02\x02/k"},
		{name: "value new", bytes: "\x03new"},
		{name: "created 7, modified 9", bytes: "\x07\x09"},
		{name: "deadline 1,300 ns", bytes: "\x94\x0a"},
		{name: "previous node: no flags; /k", bytes: "\x00\x02/k"},
		{name: "value old", bytes: "\x03old"},
		{name: "created 7, modified 7", bytes: "\x07\x07"},
	})
}

func formatSecret(t *testing.T) string {
	return example(t, appendSecret([]byte{recordSecret}, &Secret{Name: "db.key", Sealed: "\x01\x02\x03"}), []field{
		{name: "K", bytes: "K"},
		{name: "name db.key", bytes: "\x06db.key"},
		{name: "3 bytes of ciphertext", bytes: "\x03\x01\x02\x03"},
	})
}

func formatAccess(t *testing.T) string {
	a := &access.Access{
		Revision: 7,
		Enabled:  true,
		Users:    []access.User{{Name: "root", Password: "\x01\x02", Roles: []string{"root"}}},
		Roles:    []access.Role{{Name: "guest", Read: []string{"/*"}}},
		Tokens:   []access.Token{{ID: "id", Hash: "\x03", Role: "guest", Expires: 300}},
	}
	return example(t, access.AppendRecord(nil, recordAccess, a), []field{
		{name: "A, revision 7", bytes: "A\x07"},
		{name: "flags: authentication is on", bytes: "\x01"},
		{name: "one user: root", bytes: "\x01\x04root"},
		{name: "2 bytes of password hash", bytes: "\x02\x01\x02"},
		{name: "a list, one role: root", bytes: "\x01\x01\x04root"},
		{name: "one role: guest", bytes: "\x01\x05guest"},
		{name: "a list, reads /*", bytes: "\x01\x01\x02/*"},
		{name: "no list of what it writes", bytes: "\x00"},
		{name: "one token: id", bytes: "\x01\x02id"},
		{name: "one byte of hash, role guest", bytes: "\x01\x03\x05guest"},
		{name: "expires 300 seconds after 1970 began", bytes: "\xac\x02"},
		{name: "no creator", bytes: "\x00"},
	})
}

func formatSnapshot(t *testing.T) string {
	l := &leader{t: t, s: New()}
	l.entry(AppendOpening(nil, exampleSession, 1000))
	l.session = exampleSession
	l.elapsed = 300
	l.must(&AddMember{Member: exampleMember})
	l.must(&PublishSettings{ID: exampleMember.ID, Capacity: Capacity{Memory: 2048, Disk: 4096}, QuotaBytes: 1024, HistoryEvents: 1})
	l.must(set("/d/k", "v"))
	records := []field{
		{name: "record of 44 bytes: S, applied log index 4, store index 2", bytes: "\x2cS\x04\x02"},
		{name: "history hash", bytes: string(binary.BigEndian.AppendUint64(nil, l.s.HistoryHash()))},
		{name: "session: term 3, restore count 0", bytes: "\x03\x00"},
		{name: "cluster time 300 ns, opened at 0", bytes: "\xac\x02\x00"},
		{name: "wall clock there, 1,000 ns", bytes: "\xd0\x0f"},
		{name: "wall clock in the last entry, 0 ms", bytes: "\x00"},
		{name: "event history for 1 event", bytes: "\x01"},
		{name: "last UID 1", bytes: "\x01"},
		{name: "quota 1,024, no override, capacity 2,048", bytes: "\x80\x08\x00\x80\x10"},
		{name: "feature level 0", bytes: "\x00"},
		{name: "no lineage", bytes: string(make([]byte, 16))},
		{name: "no cluster version", bytes: "\x00"},
		{name: "record of 29 bytes: M, id", bytes: "\x1dM\x8e\x9e\x05\xc5\x21\x64\x69\x4d"},
		{name: "UID 1, name n1", bytes: "\x01\x02n1"},
		{name: "one peer URL, no client URLs", bytes: "\x01\x0dhttp://a:2380\x00"},
		{name: "record of 24 bytes: C, id", bytes: "\x18C\x8e\x9e\x05\xc5\x21\x64\x69\x4d"},
		{name: "capacities 2,048 and 4,096, quota 1,024, 1 event", bytes: "\x80\x10\x80\x20\x80\x08\x01"},
		{name: "default retention, no removal, no schedule", bytes: "\x00\x00\x00\x00\x00\x00"},
		{name: "no snapshot location, no encryption", bytes: "\x00\x00"},
		{name: "record of 8 bytes: N, directory, /d, no value, created 2, modified 2", bytes: "\x08N\x01\x02/d\x00\x02\x02"},
		{name: "record of 11 bytes: N, no flags, /d/k, value v, created 2, modified 2", bytes: "\x0bN\x00\x04/d/k\x01v\x02\x02"},
		{name: "record of 18 bytes: E, set, a node, index 2", bytes: "\x12E\x01\x01\x02"},
		{name: "cluster time 300 ns, wall offset 1,000 ns", bytes: "\xac\x02\xd0\x0f"},
		{name: "node: no flags, /d/k, value v, created 2, modified 2", bytes: "\x00\x04/d/k\x01v\x02\x02"},
		{name: "record of 8 bytes: Z, 1 member, none removed, 2 nodes, 1 event", bytes: "\x08Z\x01\x00\x02\x01"},
		{name: "no secrets, no labels, access revision 0", bytes: "\x00\x00\x00"},
	}
	var body []byte
	for _, f := range records {
		body = append(body, f.bytes...)
	}
	sum := crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli))
	return example(t, snapshotBytes(t, l.s), append([]field{
		{name: "magic", bytes: "HOLDFAST"},
		{name: "version 6", bytes: "\x06"},
		{name: fmt.Sprintf("block of %d bytes", len(body)), bytes: string(binary.BigEndian.AppendUint32(nil, uint32(len(body))))},
		{name: "CRC-32C of them", bytes: string(binary.BigEndian.AppendUint32(nil, sum))},
	}, records...))
}

// TestFormatMatchesGoldenFile compares the annotated examples in testdata/format.txt with what the code writes.
func TestFormatMatchesGoldenFile(t *testing.T) {
	for name, format := range map[string]func(*testing.T) string{
		"opening": formatOpening, "batch": formatBatch, "command": formatCommand, "member": formatMember,
		"event": formatEvent, "secret": formatSecret, "access": formatAccess, "snapshot": formatSnapshot,
	} {
		var s golden.Section
		s.Linef("%s", strings.TrimSpace(format(t)))
		s.Check(t, "kernel/testdata/format.txt", name)
	}
}

// docs/internals/formats.md states the limits that the decoders enforce.
func TestFormatLimitsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../docs/internals/formats.md")
	require.NoError(t, err)
	for _, limit := range []string{
		"4,096", "12 MiB", "16 KiB", "512 components", "1,024", "65,664", "256 secrets", "256 KiB",
	} {
		assert.Contains(t, string(page), limit)
	}
	assert.Equal(t, []int{4096, 12 << 20, 16 << 10, 512, 1024, 1024, 65664, 256}, []int{
		MaxCommandsPerEntry, MaxCommandBytes, tree.MaxPathBytes, tree.MaxDepth, MaxURLBytes, MaxRemovedMembers, MaxSecretBytes,
		MaxSecrets,
	})
}
