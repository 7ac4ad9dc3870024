package kernel

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/golden"
	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/mvcc"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// goldenLog builds the entries of testdata/log.txt. It applies them, because some commands depend on the state.
type goldenLog struct {
	*leader
	entries [][]byte
}

// goldenEntries returns a log with every command. Add new examples at the end, so that the earlier hashes do not change.
func goldenEntries(t *testing.T) [][]byte {
	g := &goldenLog{leader: &leader{t: t, s: New()}}
	g.begin(ClockSession{Term: 3})
	g.addCluster()
	g.addV2()
	g.addV3()
	g.addSecurity()
	g.addRestores()
	return g.entries
}

func (g *goldenLog) record(entry []byte) {
	g.entries = append(g.entries, bytes.Clone(entry))
	g.entry(entry)
}

func (g *goldenLog) begin(session ClockSession) {
	g.session = session
	g.elapsed = 0
	g.record(AppendOpening(nil, session, wall+int64(g.s.Now())))
}

// add appends one entry.
func (g *goldenLog) add(commands ...Command) {
	var encoded [][]byte
	for _, c := range commands {
		require.LessOrEqual(g.t, RequiredLevel(c), g.s.level, "add a RaiseFeatureLevel before %T", c)
		b, err := AppendCommand(nil, c)
		require.NoError(g.t, err)
		encoded = append(encoded, b)
	}
	g.advance(clustertime.Second / 100)
	g.record(AppendBatch(nil, g.session, g.elapsed, (wall+int64(g.elapsed))/1e6, encoded))
}

func (g *goldenLog) addCluster() {
	by := Authorization{AccessRevision: 301}
	member := func(id uint64, learner bool) Member {
		name := fmt.Sprint("n", id)
		return Member{
			ID: id, UID: id + 200, Name: name, Learner: learner,
			PeerURLs: []string{"http://" + name + ":2380"}, ClientURLs: []string{"http://" + name + ":2379"},
		}
	}
	g.add(&RaiseFeatureLevel{Level: 1, Lineage: Lineage{1, 2, 15: 3}, SavedAt: 302})
	g.add(&AddMember{Authorization: by, Member: member(11, false)}, &AddMember{Member: member(11, false)})
	g.add(&AddMember{Authorization: by, Member: member(12, true)})
	g.add(&AddMember{Authorization: by, Member: member(13, true), Replaces: 12})
	g.add(&PublishMember{ID: 13, Name: "renamed", ClientURLs: []string{"http://a:2379", "http://b:2379"}})
	g.add(&PromoteMember{Authorization: by, ID: 13})
	g.add(&UpdateMember{Authorization: by, ID: 13, PeerURLs: []string{"http://pinned:2380"}})
	g.add(&UpdateMember{Authorization: by, ID: 13, PeerURLs: []string{"http://ignored:2380"}, Self: true})
	g.add(&UpdateMember{Authorization: by, ID: 13, PeerURLs: []string{"http://moved:2380"}, Self: true, Unpin: true})
	g.add(&RemoveMember{Authorization: by, ID: 13})
	g.add(&SetLabel{Member: 11, Name: "rack", Value: "r1"}, &SetLabel{Name: "cluster-name", Value: "golden"})
	g.add(&PublishSettings{
		ID: 11, Capacity: Capacity{Memory: 70 << 20, Disk: 80 << 20}, QuotaBytes: 60 << 20, HistoryEvents: 303,
		Retention:       Retention{Revisions: 304},
		DeadServerAfter: 305, SnapshotInterval: 306, SnapshotRetain: 307, SnapshotLogInterval: 308,
		SnapshotLocation: "s3://bucket/path", SnapshotEncrypted: true,
	})
	g.add(&PublishSettings{
		ID: 11, Capacity: Capacity{Memory: 90 << 20, Disk: 80 << 20}, QuotaBytes: 60 << 20, HistoryEvents: 4,
		Retention: Retention{Time: 3600 * clustertime.Second},
	})
	g.add(&SetQuota{Authorization: by, Bytes: MinQuotaBytes})
	large := strings.Repeat("x", MinQuotaBytes)
	g.add(set("/large", large), put("large", large, 0))
	g.add(&SetQuota{Authorization: by, Bytes: 50 << 20}, &SetClusterVersion{Version: "3.7.0"})
}

func (g *goldenLog) addV2() {
	g.add(set("/t/a", "1"), mkdir("/t/dir"), withTTL(create("/t/ttl", "2"), 900), withTTL(set("/short", "3"), 1))
	g.add(&KeyCommand{Op: OpCreateInOrder, Path: "/queue", Value: "4", AccessRevision: 310})
	g.add(withTTL(&KeyCommand{Op: OpUpdate, Path: "/t/ttl", Refresh: true}, 800))
	g.add(&KeyCommand{Op: OpUpdate, Path: "/t/a", Value: "5"})
	g.add(&KeyCommand{Op: OpCompareAndSwap, Path: "/t/a", Value: "6", PrevValue: "5", PrevIndex: g.s.index})
	g.add( // the hash includes the code of each error
		&KeyCommand{Op: OpCompareAndSwap, Path: "/t/a", Value: "7", PrevValue: "other", PrevIndex: 311},
		&KeyCommand{Op: OpDelete, Path: "/t", Dir: true},
		create("/t/a", "8"), set("/t/a/b", "9"), set("/t", "10"), remove("/missing"), remove("/"),
	)
	g.add(&KeyCommand{Op: OpCompareAndDelete, Path: "/t/a", PrevValue: "6"}, &KeyCommand{Op: OpDelete, Path: "/queue", Recursive: true})
	g.advance(2 * clustertime.Second)
	g.add(&Expire{})
}

func (g *goldenLog) addV3() {
	by := V3Header{ClientName: "ann", ClientAddress: "192.0.2.1"}
	write := func(op mvcc.Op) Command { return &V3Write{V3Header: by, Op: op, MaxScan: 1 << 20} }
	table := mvcc.Span{Key: "/t/", End: "/t0"}
	g.add(&GrantLease{V3Header: by, ID: 401, TTL: 700}, &GrantLease{ID: -402, TTL: 2}, &GrantLease{ID: 403, TTL: 600})
	g.add(put("/t/short", "z", -402), put("/t/revoked", "y", 403), put("/t/plain", "x", 0))
	g.add(write(&mvcc.Put{Key: "/t/k", Value: "first", Lease: 401}))
	g.add(write(&mvcc.Put{Key: "/t/k", Value: "second", IgnoreLease: true}))
	g.add(write(&mvcc.Put{Key: "/t/k", Lease: 401, IgnoreValue: true}))

	// Each relation is tested below, at and above the actual value, so no two comparisons have the same results.
	kv := g.s.v3.Keys.Get("/t/k")
	actual := map[mvcc.Field]int64{
		mvcc.FieldVersion: kv.Version, mvcc.FieldCreate: kv.Create, mvcc.FieldMod: kv.Mod, mvcc.FieldLease: kv.Lease,
	}
	for _, field := range []mvcc.Field{mvcc.FieldVersion, mvcc.FieldCreate, mvcc.FieldMod, mvcc.FieldValue, mvcc.FieldLease} {
		var commands []Command
		for _, relation := range []mvcc.Relation{mvcc.Equal, mvcc.Greater, mvcc.Less, mvcc.NotEqual} {
			for i, value := range []string{"a", kv.Value, "z"} {
				test := mvcc.Compare{Span: mvcc.Span{Key: kv.Key}, Field: field, Relation: relation, Value: value}
				test.Number = actual[field] + int64(i-1)
				commands = append(commands, &V3Write{Op: &mvcc.Txn{If: []mvcc.Compare{test}}})
			}
		}
		g.add(commands...)
	}
	g.add(write(&mvcc.Txn{
		If:   []mvcc.Compare{{Span: table, Field: mvcc.FieldMod, Relation: mvcc.Less, Number: -410}},
		Then: []mvcc.Op{&mvcc.Delete{Span: table}},
		Else: []mvcc.Op{
			&mvcc.Range{Span: table, CountOnly: true},
			&mvcc.Range{
				Span: table, Revision: 6, Limit: 411, SortBy: mvcc.FieldValue, Descending: true,
				MinMod: 2, MaxMod: 412, MinCreate: 3, MaxCreate: 413,
			},
			&mvcc.Txn{Then: []mvcc.Op{&mvcc.Put{Key: "/t/nested", Value: "w"}}},
		},
	}))

	before := g.s.v3.Keys.Revision()
	g.add(write(&mvcc.Delete{Span: table}), put("/t/new", "v", 0))
	revert := NewRevert(g.s.v3.Keys.History(), before, before+2, func(e mvcc.Event) bool { return e.KV.Key != "/t/nested" })
	revert.V3Header = by
	g.add(revert)
	g.add(&RevokeLease{V3Header: by, ID: 403})
	g.advance(3 * clustertime.Second)
	g.add(&RenewLeases{V3Header: by, IDs: []int64{401, 403}})
	g.add(&Compact{V3Header: by, Revision: 6})
	g.add(&Compact{Revision: 5}, &Compact{Revision: 414}, &GrantLease{ID: 401, TTL: 5}, &RevokeLease{ID: 403}, put("k", "v", 403))
}

func (g *goldenLog) addSecurity() {
	users := access.Access{
		Users:  []access.User{{Name: "ann", Password: "ann's hash", Roles: []string{"dev"}}, {Name: "root", Password: "root's hash"}},
		Roles:  []access.Role{{Name: "dev", Read: []string{"/read/*"}, Write: []string{"/write/*"}}},
		Tokens: []access.Token{{ID: "id", Hash: "token's hash", Role: "dev", Expires: 501, Creator: "root"}},
	}
	users.Enabled = true
	g.add(NewReplaceAccess(&users))
	users.Revision = g.s.access.Revision
	users.Enabled = false
	users.WasEnabled = true
	g.add(NewReplaceAccess(&users))
	users.Revision = g.s.access.Revision
	users.Enabled = true
	users.Roles[0].Ranges = []access.RangePermission{
		{Span: mvcc.Span{Key: "a", End: "b"}, Read: true},
		{Span: mvcc.Span{Key: "c", End: "d"}, Write: true},
	}
	g.add(NewReplaceAccess(&users), set("/stale", "v"))

	by := Authorization{AccessRevision: g.s.access.Revision}
	ann := V3Header{AccessRevision: by.AccessRevision, Restricted: true, Roles: []string{"dev"}, ClientName: "client", ClientAddress: "::1"}
	g.add(&GrantLease{V3Header: ann, ID: 502, TTL: 503, Owner: "ann"}, &RevokeLease{V3Header: ann, ID: 401})
	g.add(&PutLogin{TokenHash: "login's hash", User: "ann", Password: "ann's hash", TTL: 504 * clustertime.Second})
	g.add(&SetSecret{Authorization: by, Name: "kept", Sealed: "one"}, &SetSecret{Authorization: by, Name: "deleted", Sealed: "two"})
	g.add(&DeleteSecret{Authorization: by, Name: "deleted"})
}

func (g *goldenLog) addRestores() {
	by := Authorization{AccessRevision: InternalRevision}
	propose := func(c Command) error {
		c.(Privileged).Authorize(by.AccessRevision)
		g.add(c)
		return nil
	}
	view, snapshot := g.s.View(), snapshotBytes(g.t, g.s)
	restoreTable := func(id string, swap Swap) {
		revision := g.s.access.Revision
		g.add(
			&KeyCommand{AccessRevision: revision, Op: OpDelete, Path: "/t", Recursive: true},
			&V3Write{V3Header: V3Header{AccessRevision: revision}, Op: &mvcc.Delete{Span: mvcc.All}},
		)
		stager := NewStager(id, propose)
		require.NoError(g.t, stager.Revision(view.V3.Keys.Revision()))
		for item := range view.TableItems("t") {
			require.NoError(g.t, stager.Item(item))
		}
		swap.Table = "t"
		swap.Index = view.Index
		swap.Now = view.Clock.Now
		require.NoError(g.t, stager.Swap(swap))
	}
	g.add(&StageChunk{Authorization: by, RestoreID: "aborted", Number: 1}, &StageChunk{Authorization: by, RestoreID: "second", Number: 1})
	g.add(&AbortRestore{RestoreID: "aborted"}, &AbortRestore{RestoreID: "aborted"})
	g.add(&AdvanceJob{Authorization: by, JobID: "job", Revision: 600, Step: RestoreStep{Member: 11, Anywhere: true, Text: "begin;"}})
	restoreTable(g.s.Job().RestoreID(0), Swap{Source: "a table backup"})
	restoreTable(g.s.Job().RestoreID(1), Swap{IncludeLeased: true})
	restoreTable(g.s.Job().RestoreID(2), Swap{Overwrite: true, MinIndex: 610})
	g.add(&AdvanceJob{Authorization: by, JobID: "job", Step: RestoreStep{Member: 11, AnyRevision: true, Text: "continue;"}})
	g.add(&AdvanceJob{Authorization: by, JobID: "job", Revision: 602, Step: RestoreStep{Member: 11, Ended: true, Text: "end"}})

	g.add(&DeleteSecret{Authorization: by, Name: "kept"})
	stager := NewStager("store", propose)
	swap, err := stager.Snapshot(bytes.NewReader(snapshot))
	require.NoError(g.t, err)
	swap.MinIndex = 700_000_000
	swap.MinRevision = 800_000_000
	swap.Source = "a snapshot"
	require.NoError(g.t, stager.Swap(swap))
	g.begin(ClockSession{Term: 4, ArchiveRestores: 1})
	g.add(&Expire{})
}

// storedEntries returns the entries of testdata/log.txt.
func storedEntries(t *testing.T) (entries [][]byte) {
	if *golden.Rewrite {
		return goldenEntries(t)
	}
	text, err := os.ReadFile("testdata/log.txt")
	require.NoError(t, err)
	for _, match := range regexp.MustCompile(`(?m)^entry \d+\n\t(\w+)$`).FindAllStringSubmatch(string(text), -1) {
		entry, err := hex.DecodeString(match[1])
		require.NoError(t, err)
		entries = append(entries, entry)
	}
	return entries
}

// TestFormatOfLog checks that this build writes the stored log, and derives the same results, hashes and snapshots from it.
func TestFormatOfLog(t *testing.T) {
	var out golden.Section
	seen := map[string]bool{}
	kinds := map[byte]bool{}
	// Each snapshot is represented by its checksum, and by the records that no earlier snapshot had.
	addState := func(s *State) {
		snapshot := snapshotBytes(t, s)
		require.Equal(t, snapshot, snapshotBytes(t, restored(t, snapshot)))
		out.Linef("\thashes: history %016x, state %s, snapshot %.8x", s.HistoryHash(), s.Snapshot().StateHash(), sha256.Sum256(snapshot))
		_, blocks := splitBlocks(t, snapshot)
		for _, block := range blocks {
			require.NoError(t, splitRecords(block[blockHeaderBytes:], func(record []byte) error {
				if !seen[string(record)] {
					out.Linef("\trecord %c %x", record[0], record[1:])
				}
				seen[string(record)] = true
				kinds[record[0]] = true
				return nil
			}))
		}
	}

	s := New()
	stored := storedEntries(t)
	for i, entry := range stored {
		out.Add(fmt.Sprint("entry ", i+1), entry)
		commands, err := EntryCommands(entry)
		require.NoError(t, err, "entry %d", i+1)
		applied, err := s.Apply(LogIndex(i+1), entry)
		require.NoError(t, err)
		for j, c := range commands {
			out.Linef("\t%T %s\n\t\t%s", c, golden.Format(c), golden.Format(applied.Results[j]))
		}
		addState(s)
	}

	out.Linef("offline restore")
	initial, err := s.Restored([]Member{exampleMember})
	require.NoError(t, err)
	addState(initial)
	out.Linef("recovery")
	s.KeepOnlyMember(exampleMember, 11, Lineage{4, 5, 15: 6}, 1000, indexEpoch+1e12)
	addState(s)
	out.Check(t, "kernel/testdata/log.txt", "log")

	for _, kind := range []byte(recordOrder) {
		assert.True(t, kinds[kind], "no snapshot has a record of kind %c; extend goldenEntries", kind)
	}
	written := goldenEntries(t)
	require.Equal(t, len(stored), len(written), "the number of entries has changed; run: make golden")
	for i := range stored {
		require.Equal(t, stored[i], written[i], "this build encodes entry %d differently", i+1)
	}
}

// TestFormatOfLogIsComplete checks that the stored log has every operation, and that it distinguishes each field of a struct
// from zero and from the other fields.
func TestFormatOfLogIsComplete(t *testing.T) {
	opcodes := map[opcode]bool{}
	examples := map[reflect.Type][]reflect.Value{}
	for _, entry := range storedEntries(t) {
		commands, err := EntryCommands(entry)
		require.NoError(t, err)
		for _, c := range commands {
			opcodes[c.opcode()] = true
			collectStructs(reflect.ValueOf(c), examples)
		}
	}
	for op := range opcode(math.MaxUint16) {
		if commandTypes[op].create != nil || op.keyOp() != 0 {
			assert.True(t, opcodes[op], "operation %#04x has no example; extend goldenEntries", op)
		}
	}
	for kind := range byte(math.MaxUint8) {
		if op := newOp(kind); op != nil {
			assert.NotEmpty(t, examples[reflect.TypeOf(op).Elem()], "%T has no example; extend goldenEntries", op)
		}
	}

	notEncoded := []string{"Member.Pinned", "Swap.Origin", "Swap.SavedAt", "Swap.Revision"}
	for structType, values := range examples {
		fieldWith := map[string]string{}
		for field := range structType.Fields() {
			name := structType.Name() + "." + field.Name
			if !field.IsExported() || slices.Contains(notEncoded, name) {
				continue
			}
			var column []any
			isSet := false
			for _, v := range values {
				value := v.FieldByIndex(field.Index)
				column = append(column, value.Interface())
				isSet = isSet || !value.IsZero()
			}
			text := golden.Format(column)
			assert.True(t, isSet, "%s is zero in all examples; extend goldenEntries", name)
			assert.Empty(t, fieldWith[text], "%s equals another field in all examples; extend goldenEntries", name)
			fieldWith[text] = name
		}
	}
}

func collectStructs(v reflect.Value, found map[reflect.Type][]reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		collectStructs(v.Elem(), found)
	case reflect.Slice:
		for i := range v.Len() {
			collectStructs(v.Index(i), found)
		}
	case reflect.Struct:
		found[v.Type()] = append(found[v.Type()], v)
		for field, value := range v.Fields() {
			if field.IsExported() {
				collectStructs(value, found)
			}
		}
	}
}
