package kernel

import (
	"bytes"
	"fmt"
	"slices"
	"sort"
	"strings"
	"testing"

	"holdfast/internal/golden"
	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"

	"github.com/cespare/xxhash/v2"
	"github.com/stretchr/testify/require"
)

// The logs in this file use literal numbers instead of the kernel's constants, so that they do not follow a changed limit.
// Add new steps at the end of a log, or in a new one. The hashes cover the bytes of the entries. If a helper such as put, or
// the Stager, must generate other commands, keep a copy of its old code here.

const kib, gib = 1 << 10, 1 << 30

const changedRuleAdvice = "this build applies a log differently from earlier builds, so a mixed cluster would diverge; " +
	`the change needs a new feature level, see "Changing a rule" in CONTRIBUTING.md`

// TestFormatOfLimits crosses the limits that Apply enforces, and compares the resulting states with testdata/limits.txt.
func TestFormatOfLimits(t *testing.T) {
	for name, generate := range map[string]func(*pinnedLog){
		"quota":            crossQuota,
		"unequal voters":   crossQuotaOfVoters,
		"v2 history":       crossV2History,
		"early compaction": crossV3HistoryLimit,
		"retention":        crossRetention,
		"leases":           crossLeaseLimits,
		"expiry":           crossExpiryLimits,
		"work":             crossWorkLimits,
		"counts":           crossCountLimits,
		"time and indices": crossTimeAndIndexLimits,
		"restores":         crossRestoreRules,
		"commands":         crossCommandLimits,
		"nesting":          crossNestingLimits,
		"random commands":  applyRandomCommands,
		"lent memory":      crossLentMemory,
		"initial restore":  crossEndOfSetup,
	} {
		t.Run(name, func(t *testing.T) {
			g := &pinnedLog{leader: newLeader(t)}
			complete := false
			t.Cleanup(func() {
				if !complete { // a changed rule can make a step of the generator fail
					t.Log(changedRuleAdvice)
				}
			})
			g.add(&RaiseFeatureLevel{Level: 1, Lineage: Lineage{1}})
			generate(g)
			complete = true
			g.out.CheckFrozen(t, "kernel/testdata/limits.txt", name, changedRuleAdvice)
		})
	}
}

// pinnedLog applies a generated log, and describes the state at selected entries.
type pinnedLog struct {
	*leader
	out                golden.Section
	wallStep           clustertime.Time // the sum of the steps of the leader's wall clock in this session
	accepted, rejected int              // the commands since the last description
	afterEntry         func(*State)     // may be nil
}

// add applies one entry, and reports whether all of its commands were accepted.
func (g *pinnedLog) add(commands ...Command) (ok bool) {
	var encoded [][]byte
	for _, c := range commands {
		b, err := AppendCommand(nil, c)
		require.NoError(g.t, err)
		encoded = append(encoded, b)
	}
	unixMilli := (wall + int64(g.s.clock.base+g.elapsed+g.wallStep)) / 1e6
	rejectedBefore := g.rejected
	for _, r := range g.entry(AppendBatch(nil, g.session, g.elapsed, unixMilli, encoded)).Results {
		if r.Err != nil || r.V3 != nil && r.V3.Err != nil {
			g.rejected++
		} else {
			g.accepted++
		}
	}
	if g.afterEntry != nil {
		g.afterEntry(g.s)
	}
	return g.rejected == rejectedBefore
}

// addEach applies command(0) to command(count-1), with up to perEntry commands in an entry.
func (g *pinnedLog) addEach(count, perEntry int, command func(i int) Command) {
	for first := 0; first < count; first += perEntry {
		var commands []Command
		for i := first; i < min(first+perEntry, count); i++ {
			commands = append(commands, command(i))
		}
		g.add(commands...)
	}
}

// recordsHash hashes the records of a snapshot. They include what the history hash does not cover, such as the settings, the
// deadlines of leases and the v2 history.
func (g *pinnedLog) recordsHash() uint64 {
	digest := xxhash.New()
	write := func(record []byte) { _, _ = digest.Write(record) } // never fails
	g.s.Snapshot().records(write, func(n *tree.Node) bool {
		write(tree.AppendNode(nil, n))
		return true
	})
	return digest.Sum64()
}

// pin describes the current state.
func (g *pinnedLog) pin(format string, args ...any) {
	sizes := g.s.Sizes()
	g.out.Linef("%s\n\taccepted %d, rejected %d, size %d of %d, v2 events %d, compacted %d of %d; hashes %016x %016x",
		fmt.Sprintf(format, args...), g.accepted, g.rejected, sizes.Usage.Size, sizes.Usage.Quota, sizes.Events,
		sizes.Compacted, sizes.Revision, g.s.HistoryHash(), g.recordsHash())
	g.accepted = 0
	g.rejected = 0
}

// pinLargest pins the largest number up to bound for which try succeeds. It must succeed for all lower numbers too.
func (g *pinnedLog) pinLargest(what string, bound int, try func(n int) bool) {
	largest := sort.Search(bound, func(n int) bool { return !try(n + 1) })
	g.pin("%s: at most %d", what, largest)
}

// pinFreeBytes raises the quota from just below the size of the store until try succeeds, and pins the space that was free.
func (g *pinnedLog) pinFreeBytes(what string, try func() bool) {
	size := g.s.Usage().Size
	free := int64(-1)
	for ; free < 2*kib; free++ {
		g.add(&SetQuota{Bytes: size + free})
		if try() {
			break
		}
	}
	g.pin("%s: accepted with %d free bytes", what, free)
}

// publish adds a member unless it exists, and publishes its settings. Zero fields get generous values.
func (g *pinnedLog) publish(s MemberSettings, learner bool) {
	if _, exists := g.s.Member(s.ID); !exists {
		g.add(&AddMember{Member: Member{ID: s.ID, Learner: learner}})
	}
	if s.Capacity == (Capacity{}) {
		s.Capacity = Capacity{Memory: 64 * gib, Disk: 64 * gib}
	}
	if s.QuotaBytes == 0 {
		s.QuotaBytes = 64 * gib
	}
	s.HistoryEvents = max(s.HistoryEvents, 1)
	require.True(g.t, g.add(new(PublishSettings(s))))
}

// restore stages the items of a table from a view, or the whole of a snapshot, and reports whether the swap succeeded.
func (g *pinnedLog) restore(from *State, swap Swap) (ok bool) {
	for _, c := range restoreCommands(g.t, fmt.Sprint("restore ", g.index), from, swap) {
		ok = g.add(c)
	}
	return ok
}

// restoreCommands returns the commands that restore a state, or its table swap.Table. A table has one item per chunk.
func restoreCommands(t require.TestingT, id string, from *State, swap Swap) (commands []Command) {
	stager := NewStager(id, func(c Command) error {
		commands = append(commands, c)
		return nil
	})
	if swap.wholeStore() {
		_, err := stager.Snapshot(bytes.NewReader(snapshotBytes(t, from)))
		require.NoError(t, err)
	} else {
		require.NoError(t, stager.Revision(from.v3.Keys.Revision()))
		for item := range from.View().TableItems(swap.Table) {
			require.NoError(t, stager.Item(item))
			require.NoError(t, stager.flush())
		}
	}
	swap.Index = from.Index()
	swap.Now = from.Now()
	require.NoError(t, stager.Swap(swap))
	return commands
}

// filler returns a string of a length whose contents depend on seed.
func filler(length, seed int) string { return strings.Repeat(string(rune('a'+seed%26)), length) }

// revertLast returns the command that undoes the last revision, which must have one event.
func (g *pinnedLog) revertLast() *Revert {
	revision := g.s.v3.Keys.Revision()
	return &Revert{Events: "\x01", After: revision - 1, AsOf: revision}
}

func crossQuota(g *pinnedLog) {
	g.add(set("/base", filler(2*kib, 0)), put("base", filler(100, 0), 0))
	users := &access.Access{
		Users: []access.User{{Name: "ann", Password: "hash", Roles: []string{"dev"}}, {Name: "root", Roles: []string{"root"}}},
		Roles: []access.Role{
			{Name: "dev", Read: []string{"/r/*"}, Write: []string{"/write"}, Ranges: rangeOf("a", "bc")},
			{Name: "guest", Read: []string{"/*"}, Ranges: rangeOf("guest", "")},
		},
		Tokens: []access.Token{{ID: "token", Hash: "hash", Role: "dev"}},
	}
	deleteAndPut := &mvcc.Txn{Then: []mvcc.Op{&mvcc.Delete{Span: mvcc.Span{Key: "base"}}, &mvcc.Put{Key: "new"}}}
	shrinkAndPut := &mvcc.Txn{Then: []mvcc.Op{&mvcc.Put{Key: "k"}, &mvcc.Put{Key: "other"}}}
	for _, step := range []struct {
		what    string
		command Command
	}{
		{what: "new v2 key", command: set("/k", "value")},
		{what: "longer v2 value", command: set("/k", "longer value")},
		{what: "v2 value of the same length", command: set("/k", "LONGER VALUE")},
		{what: "v2 refresh", command: withTTL(&KeyCommand{Op: OpSet, Path: "/k", Value: filler(50, 0), Refresh: true}, 9)},
		{what: "v2 update", command: &KeyCommand{Op: OpUpdate, Path: "/k", Value: filler(30, 0), Dir: true}},
		{what: "v2 swap", command: &KeyCommand{Op: OpCompareAndSwap, Path: "/k", Value: filler(70, 0), Dir: true}},
		{what: "v2 key with parents", command: create("/a/b/c", "value")},
		{what: "v2 directory", command: &KeyCommand{Op: OpSet, Path: "/dir", Dir: true, Value: "ignored"}},
		{what: "v2 key in order", command: &KeyCommand{Op: OpCreateInOrder, Path: "/dir", Value: "value"}},
		{what: "new v3 key", command: put("k", "value", 0)},
		{what: "longer v3 value", command: put("k", "longer value", 0)},
		{what: "lease", command: &GrantLease{ID: 1, TTL: 60}},
		{what: "v3 key that joins a lease", command: &V3Write{Op: &mvcc.Put{Key: "k", Lease: 1, IgnoreValue: true}}},
		{what: "deletion and put", command: &V3Write{Op: deleteAndPut}},
		{what: "shorter value and put", command: &V3Write{Op: shrinkAndPut}},
		{what: "secret", command: &SetSecret{Name: "s", Sealed: "sealed"}},
		{what: "longer secret", command: &SetSecret{Name: "s", Sealed: "sealed again"}},
		{what: "users and roles", command: NewReplaceAccess(users)},
		{what: "login", command: &PutLogin{TokenHash: "hash", User: "ann", TTL: clustertime.Second}},
		{what: "v3 deletion", command: del(mvcc.Span{Key: "new"})},
	} {
		g.pinFreeBytes(step.what, func() bool { return g.add(step.command) })
	}
	g.pinFreeBytes("revert", func() bool { return g.add(g.revertLast()) })

	g.add(&SetQuota{})
	g.add(set("/t/k", "value"), &GrantLease{ID: 2, TTL: 60}, put("/t/k", "value", 2), put("/t/old", "longer", 0))
	saved := g.s.Copy()
	g.add(&KeyCommand{Op: OpDelete, Path: "/t/k"}, &RevokeLease{ID: 2}, put("/t/old", "short", 0), put("/t/new", "", 0))
	g.pinFreeBytes("table restore", func() bool { return g.restore(saved, Swap{Table: "t", Overwrite: true}) })
	g.add(&KeyCommand{Op: OpDelete, Path: "/t", Recursive: true}, del(mvcc.Prefix("/t/")))
	g.pinFreeBytes("table restore without leased keys", func() bool { return g.restore(saved, Swap{Table: "t"}) })
	g.add(&KeyCommand{Op: OpDelete, Path: "/a", Recursive: true})
	g.pinFreeBytes("restore", func() bool { return g.restore(saved, Swap{}) })

	for _, bytes := range []int64{kib - 1, kib, 1 << 40, 1<<40 + 1, 0} {
		g.add(&SetQuota{Bytes: bytes})
		g.pin("quota of %d", bytes)
	}
}

func rangeOf(key, end string) []access.RangePermission {
	return []access.RangePermission{{Span: mvcc.Span{Key: key, End: end}, Write: true}}
}

func crossQuotaOfVoters(g *pinnedLog) {
	pinValue := func(what string) {
		g.pinLargest(what, 64*kib, func(n int) bool { return g.add(put("k", filler(n, 0), 0), del(mvcc.All)) })
	}
	for i, capacity := range []Capacity{
		{Memory: 30 * kib, Disk: 35 * kib}, {Memory: 45 * kib, Disk: 10 * kib}, {Memory: 50 * kib, Disk: 55 * kib},
		{Memory: 20 * kib, Disk: 25 * kib}, {Memory: 60 * kib, Disk: 40 * kib},
	} {
		g.publish(MemberSettings{ID: uint64(i + 1), Capacity: capacity, QuotaBytes: 61 * kib}, false)
		pinValue(fmt.Sprintf("value with %d voters", i+1))
	}
	g.add(&AddMember{Member: Member{ID: 6}})
	pinValue("value with a voter that has no settings")
	for id := range uint64(5) {
		settings := g.s.cluster.settings[id]
		settings.QuotaBytes = int64(4+(id+2)%5) * kib
		g.publish(settings, false)
	}
	pinValue("value with unequal flags")
	g.publish(MemberSettings{ID: 7, Capacity: Capacity{Memory: kib, Disk: kib}, QuotaBytes: 25 * kib}, true)
	pinValue("value with a learner")
	g.add(&PromoteMember{ID: 7})
	pinValue("value after its promotion")
	g.add(&RemoveMember{ID: 2}, put("k", filler(22*kib, 0), 0))
	pinValue("value after a removal")
	g.add(&SetQuota{Bytes: 48 * kib}, put("k", filler(40*kib, 0), 0))
	pinValue("value with an override")
}

func crossV2History(g *pinnedLog) {
	write := func(count, bytes int) {
		g.addEach(count, 10, func(i int) Command { return set("/k", filler(bytes, i)) })
	}
	write(1100, 10*kib)
	g.pin("no settings")

	g.publish(MemberSettings{ID: 1, HistoryEvents: 700}, false)
	g.publish(MemberSettings{ID: 2, HistoryEvents: 900}, true)
	g.publish(MemberSettings{ID: 3, HistoryEvents: 800}, false)
	write(300, 10*kib)
	g.pin("unequal lengths")
	g.add(&RemoveMember{ID: 2}, &RemoveMember{ID: 3})
	g.pin("longest ones removed")

	g.add(&SetQuota{Bytes: 64 * mib})
	g.pin("an eighth of the quota")
	g.publish(MemberSettings{ID: 1, HistoryEvents: 700, Capacity: Capacity{Memory: 32 * mib, Disk: 48 * mib}}, false)
	write(100, 10*kib)
	g.pin("an eighth of the capacity")
	g.add(&SetQuota{Bytes: 8 * mib})
	g.pin("minimum size")
	g.pinLargest("value of which the history keeps two overwrites", mib, func(n int) bool {
		write(3, n)
		return g.s.history.Len() >= 2
	})
	write(2, mib)
	g.pin("event that exceeds the limit")
}

// overwrite adds revisions that each replace a value of the given size, one per second. They alternate between two
// values, which the history shares, so that a large history is cheap.
func (g *pinnedLog) overwrite(revisions, bytes int) {
	g.add(put("k", filler(bytes, 0), 0), put("k", filler(bytes, 1), 0))
	for range revisions {
		g.advance(clustertime.Second)
		g.add(g.revertLast())
	}
}

func crossLentMemory(g *pinnedLog) {
	forever := Retention{Time: 1e6 * clustertime.Second}
	g.publish(MemberSettings{ID: 1, Retention: forever, HistoryEvents: 1000, Capacity: Capacity{Memory: 32 * mib, Disk: gib}}, false)
	g.overwrite(600, 64*kib)
	g.pin("level 1")
	g.add(&RaiseFeatureLevel{Level: 2, Lineage: Lineage{1}})
	g.overwrite(100, 64*kib)
	g.addEach(100, 1, func(i int) Command { return set("/k", filler(64*kib, i)) })
	g.pin("level 2")

	source := New()
	for i := range 5 {
		require.NoError(g.t, source.v3.Keys.Load(&mvcc.KeyValue{Key: fmt.Sprint(i), Value: filler(8*mib, i), Create: 1, Mod: 1, Version: 1}))
	}
	commands := restoreCommands(g.t, "stalled", source, Swap{})
	g.addEach(len(commands)-1, 1, func(i int) Command { return commands[i] })
	g.pin("the history yields to a restore")
	g.addEach(3, 1, func(i int) Command { return put(fmt.Sprint(i), filler(8*mib, 0), 0) })
	g.add(commands[len(commands)-1])
	g.pin("the store outgrows a restore")
	g.restore(source, Swap{})
	g.pin("a restore that does not fit")
	g.add(&SetQuota{Bytes: 65 * mib})
	g.restore(source, Swap{})
	g.pin("a restore within a quota above the memory")

	g.add(&SetQuota{})
	g.overwrite(200, 64*kib)
	g.pin("store above the base")
	g.publish(MemberSettings{ID: 1, Retention: forever, Capacity: Capacity{Memory: gib, Disk: 60 * mib}}, false)
	g.overwrite(600, 64*kib)
	g.pin("quota limited by the disk")
}

func crossV3HistoryLimit(g *pinnedLog) {
	g.overwrite(300, mib)
	g.pin("no quota")

	forever := Retention{Time: 1e6 * clustertime.Second}
	g.publish(MemberSettings{ID: 1, Retention: forever, Capacity: Capacity{Memory: 32 * mib, Disk: 32 * mib}}, false)
	g.overwrite(600, 64*kib)
	g.pin("reserve and free space")
	g.add(&SetQuota{Bytes: gib})
	g.overwrite(50, 64*kib)
	g.pin("quota above the capacity")
	g.addEach(3, 1, func(i int) Command { return put(fmt.Sprint(i), filler(8*mib, 0), 0) })
	g.pin("less free space")
	g.add(put("3", filler(9*mib, 0), 0))
	g.overwrite(100, 64*kib)
	g.pin("store above the capacity")
	g.add(&SetQuota{Bytes: 8 * mib})
	g.pin("minimum reserve")
	g.pinLargest("value of which the history keeps two overwrites", 2*mib, func(n int) bool {
		g.add(&SetQuota{Bytes: gib})
		g.overwrite(2, n)
		g.add(&SetQuota{Bytes: 8 * mib})
		return g.s.v3.Keys.Revision() > g.s.v3.Keys.History().Compacted
	})
	g.add(del(mvcc.Span{Key: "0"}))
	g.pin("revision that exceeds the limit")

	g.add(del(mvcc.All), &SetQuota{Bytes: kib})
	g.addEach(24_000, 1000, func(int) Command { return put("k", "same value", 0) })
	g.pin("unchanged values")
	g.addEach(24_000, 1000, func(i int) Command { return []Command{put("k", "", 0), del(mvcc.All)}[i%2] })
	g.pin("creations and deletions")
}

func crossRetention(g *pinnedLog) {
	g.publish(MemberSettings{ID: 1, Capacity: Capacity{Memory: 8 * gib, Disk: 8 * gib}}, false)
	g.overwrite(400, mib)
	g.pin("default time, with more than the extra history")
	g.advance(600 * clustertime.Second)
	g.add()
	g.pin("extra history of a large quota")
	g.add(&SetQuota{Bytes: 64 * mib})
	g.overwrite(900, 10*kib)
	g.pin("extra history of a small quota")
	g.overwrite(700, 20*kib)
	g.pin("default time")

	g.publish(MemberSettings{ID: 2, Retention: Retention{Revisions: 300}}, false)
	g.pin("default and revisions")
	g.publish(MemberSettings{ID: 3, Retention: Retention{Time: 400 * clustertime.Second}}, true)
	g.publish(MemberSettings{ID: 1, Retention: Retention{Time: 100 * clustertime.Second, Revisions: 200}}, false)
	g.pin("time of a learner")
	g.add(&RemoveMember{ID: 3})
	g.pin("revisions")
	g.add(&RemoveMember{ID: 2})
	g.pin("revisions of a member that also has a time")
	g.addEach(300, 300, func(i int) Command { return put("k", fmt.Sprint(i), 0) })
	g.pin("time of that member")

	g.add(&RemoveMember{ID: 1})
	g.overwrite(700, 20*kib)
	g.pin("no settings")
}

func crossLeaseLimits(g *pinnedLog) {
	for i, ttl := range []int64{-1, 1, 2, 3, 3e9 - 1, 3e9 + 1, 9e9, 9e9 + 1} {
		g.add(&GrantLease{ID: int64(i + 1), TTL: ttl})
	}
	g.pin("bounds of the TTL")

	users := &access.Access{
		Enabled: true,
		Users:   []access.User{{Name: "ann"}, {Name: "bob"}, {Name: "root"}},
		Roles:   []access.Role{{Name: "key", Ranges: rangeOf("a", "")}, {Name: "range", Ranges: rangeOf("a", "b")}},
		Tokens:  []access.Token{{ID: "id", Hash: "hash", Role: "key"}},
	}
	g.add(NewReplaceAccess(users))
	id := int64(100)
	grant := func(owner, role string, ttl int64) Command {
		id++
		header := V3Header{AccessRevision: g.s.access.Revision, Restricted: true, Roles: []string{role}}
		return &GrantLease{V3Header: header, ID: id, TTL: ttl, Owner: owner}
	}
	grantMany := func(count int, owner, role string) {
		g.addEach(count, 500, func(int) Command { return grant(owner, role, 60) })
	}

	for _, owner := range []string{"ann", "bob", "token id", "unknown"} {
		g.add(grant(owner, "key", 3600), grant(owner, "key", 3601), grant(owner, "key", 3601))
		g.add(&V3Write{V3Header: V3Header{AccessRevision: 1}, Op: &mvcc.Put{Key: owner, Lease: id}})
	}
	users = &access.Access{Revision: 1, Enabled: true, Users: users.Users[1:], Roles: users.Roles}
	g.add(NewReplaceAccess(users))
	g.pin("leases of removed owners")

	grantMany(530_000, "carl", "key")
	g.pin("leases of one user without a quota")
	g.advance(60 * clustertime.Second)
	for range 530 {
		g.add()
	}

	by := Authorization{AccessRevision: 2}
	g.add(&SetQuota{Authorization: by, Bytes: mib})
	grantMany(400, "bob", "key")
	g.pin("leases of one user")
	grantMany(400, "carl", "key")
	g.pin("leases of another user")
	grantMany(400, "bob", "range")
	g.pin("leases of a user who may write a range")
	g.add(&SetQuota{Authorization: by, Bytes: gib}, &AddMember{Authorization: by, Member: Member{ID: 1}})
	g.publish(MemberSettings{ID: 1, Capacity: Capacity{Memory: 4 * mib, Disk: 4 * mib}}, false)
	grantMany(1500, "dora", "key")
	g.pin("leases with a quota above the capacity")
}

func crossExpiryLimits(g *pinnedLog) {
	g.addEach(2200, 100, func(i int) Command { return withTTL(set(fmt.Sprintf("/%d/%d", i%7, i), ""), uint64(2+i%3)) })
	g.addEach(2200, 100, func(i int) Command { return &GrantLease{ID: int64(3000 - i), TTL: int64(2 + i%3)} })
	g.addEach(2200, 100, func(i int) Command { return put(fmt.Sprint(i), "", int64(3000-i/2*2)) })
	g.advance(2*clustertime.Second - 1)
	g.add(&Expire{})
	g.pin("just before the first deadline")
	g.advance(2*clustertime.Second + 1)
	g.add(&Expire{}, &RenewLeases{IDs: []int64{3000}})
	g.pin("one command")
	g.add()
	g.pin("no command")
	g.add(&Expire{}, &Expire{})
	g.pin("two commands")

	login := func(i int) Command {
		user := []string{"ann", "bob", "ann", "bob", "carl"}[i%5]
		return &PutLogin{TokenHash: fmt.Sprint(i), User: user, TTL: clustertime.Time(20_000-i) * 1000}
	}
	g.addEach(16_385, 1000, login)
	g.pin("one login too many")
	g.addEach(100, 100, func(i int) Command { return login(17_000 + i) })
	g.pin("more logins")
	g.advance(clustertime.Second)
	g.add()
	g.pin("all logins have expired")
}

func crossWorkLimits(g *pinnedLog) {
	g.addEach(2000, 1000, func(i int) Command { return put(fmt.Sprintf("%04d", i), "-", 0) })
	// compare tests the first keys. A longer operand raises the cost of each.
	compare := func(keys, operandBytes int) mvcc.Compare {
		span := mvcc.Span{Key: "0", End: fmt.Sprintf("%04d", keys)}
		return mvcc.Compare{Span: span, Field: mvcc.FieldValue, Relation: mvcc.NotEqual, Value: filler(operandBytes, 0)}
	}
	scan := func(maxScan int, tests ...mvcc.Compare) Command {
		return &V3Write{Op: &mvcc.Txn{If: tests}, MaxScan: maxScan}
	}
	g.pinLargest("keys within a declared cost", 2000, func(n int) bool { return g.add(scan(1000, compare(n, 0))) })
	g.pinLargest("operand within a declared cost", 10*kib, func(n int) bool { return g.add(scan(1000, compare(100, n))) })
	g.pinLargest("further keys in one command", 2000, func(n int) bool {
		return g.add(scan(gib, compare(1026, 256*kib), compare(n, 0)))
	})
	g.pinLargest("further keys in one entry", 2000, func(n int) bool {
		return g.add(scan(gib, compare(1022, 256*kib), compare(n, 0)), scan(1, compare(1, 0)))
	})
	g.add(scan(gib, compare(1024, 256*kib)), put("k", "", 0), scan(0, mvcc.Compare{Span: mvcc.Span{Key: "k"}, Field: mvcc.FieldMod}))
	g.pin("commands without a scan are not deferred")

	for _, components := range []int{8, 40} {
		g.pinLargest(fmt.Sprintf("name of the first of %d new parents", components), 8*kib, func(n int) bool {
			top := "/" + filler(n, 0)
			return g.add(set(top+strings.Repeat("/b", components), ""), &KeyCommand{Op: OpDelete, Path: top, Recursive: true})
		})
	}
	g.pinLargest("name of a directory for keys in order", 16*kib-1, func(n int) bool {
		return g.add(&KeyCommand{Op: OpCreateInOrder, Path: "/" + filler(n, 0)})
	})
}

// crossCountLimits adds too many members, labels and secrets.
func crossCountLimits(g *pinnedLog) {
	for _, step := range []struct{ id, uid uint64 }{{id: 1, uid: 65}, {id: 2, uid: 65}, {id: 3, uid: 65}} {
		g.add(&AddMember{Member: Member{ID: step.id, UID: step.uid}})
	}
	g.pin("requested UIDs")
	g.addEach(1100, 1, func(i int) Command { return &AddMember{Member: Member{ID: uint64(100 + i)}} })
	g.pin("members")
	g.addEach(2200, 100, func(i int) Command {
		id := uint64(100 + i/2)
		return []Command{&RemoveMember{ID: id}, &AddMember{Member: Member{ID: id + 61}}}[i%2]
	})
	g.addEach(61, 100, func(i int) Command { return &RemoveMember{ID: uint64(1200 + i)} })
	g.addEach(60, 100, func(i int) Command { return &AddMember{Member: Member{ID: uint64(210 + i)}} })
	g.pin("IDs of removed members")

	g.addEach(600, 100, func(i int) Command { return &SetLabel{Name: fmt.Sprint(i), Value: "first"} })
	g.add(&SetLabel{Name: "0", Value: "second"})
	g.pin("labels")
	g.addEach(300, 100, func(i int) Command { return &SetSecret{Name: fmt.Sprint(i), Sealed: "first"} })
	g.add(&SetSecret{Name: "0", Sealed: "second"})
	g.pin("secrets")
	for revision, bytes := range []int{mib, mib - 1, 1, 1} {
		g.add(&AdvanceJob{JobID: "job", Revision: uint64(revision), Step: RestoreStep{Text: filler(bytes, revision)}})
	}
	g.pin("text of a restore job")
}

func crossTimeAndIndexLimits(g *pinnedLog) {
	const second = clustertime.Second
	g.add(withTTL(set("/k", ""), 0))
	g.pin("TTL of 0 at time 0")
	for _, step := range []clustertime.Time{second - 1e6, 1e6, 1e6 - second, -1e6} {
		g.wallStep += step
		g.add()
		g.pin("step of the wall clock by %d ms", step/1e6)
	}

	g.add(&AddMember{Member: Member{ID: 1}}, &GrantLease{ID: 1, TTL: 9e9}, put("/t/k", "", 1), withTTL(set("/t/k", ""), 3e9))
	saved := g.s.Copy()
	for _, swap := range []Swap{{}, {MinIndex: 3e9, MinRevision: 4e9}, {MinRevision: 1<<61 + 1e9}} {
		g.restore(saved, swap)
		g.pin("restore to at least index %d and revision %d", swap.MinIndex, swap.MinRevision)
	}
	highest := g.s.Copy()
	g.s = saved.Copy()
	g.restore(highest, Swap{})
	g.pin("restore of a later revision")
	g.restore(g.s.Copy(), Swap{})
	g.pin("restore of a revision that is too high")

	g.open(ClockSession{Term: 2, ArchiveRestores: g.s.ClockSession().ArchiveRestores})
	g.advance(1000 * second)
	g.add()
	g.open(ClockSession{Term: 3, ArchiveRestores: g.s.ClockSession().ArchiveRestores})
	g.advance(1 << 62)
	g.add(&Expire{})
	g.restore(saved, Swap{Table: "t", Overwrite: true})
	g.pin("end of cluster time")

	const day, in2026, in2100 = 24 * 3600 * 1e6, 1_780_000_000 * 1e6, 4_100_000_000 * 1e6
	for _, step := range []struct{ index, savedAt, now int64 }{
		{index: 1, savedAt: 0, now: 1e6},
		{index: 1, savedAt: in2026, now: in2026 + day},
		{index: 1e13, savedAt: in2026, now: in2026 + day},
		{index: 1e13, savedAt: in2026, now: in2026 + 3*day},
		{index: 1e13, savedAt: in2026 + day, now: in2026},
		{index: 1, savedAt: in2026, now: in2100},
	} {
		data := Import{Index: tree.Index(step.index), Revision: 2 * step.index, Leases: []lease.Lease{{ID: 1, TTL: 9e9}}}
		imported, err := data.Replace(New())
		require.NoError(g.t, err)
		g.s, err = imported.Restored([]Member{{ID: 1}})
		require.NoError(g.t, err)
		g.entry(AppendOpening(nil, ClockSession{Term: 1}, step.now*1000))
		g.add(&RaiseFeatureLevel{Level: 1, Lineage: Lineage{2}, SavedAt: step.savedAt})
		g.pin("first entry after an offline restore: index %d", g.s.Index())
	}
}

// crossRestoreRules restores a table with locks and TTLs, which random commands rarely do, and then stages invalid data.
func crossRestoreRules(g *pinnedLog) {
	g.add(&GrantLease{ID: 1, TTL: 60}, &GrantLease{ID: 2, TTL: 70}, put("/t/lock/2", "", 2), put("/t/lock/1", "", 1), put("/t/k", "v", 1))
	g.add(put("/t/lock/0", "not in the queue", 0), put("/large/k", filler(10*mib-kib, 0), 0), withTTL(set("/due/k", ""), 1))
	g.add(put("/v3/k", "v", 0), set("/v2/k", "v"))
	g.add(put("t/plain", "v", 0), withTTL(mkdir("/t/dir"), 50), set("/t/dir/k", "v"), withTTL(set("/t/ttl", "v"), 40), set("/t/k", "v"))
	g.advance(10 * clustertime.Second)
	g.add()
	saved := g.s.Copy()
	for _, target := range []struct {
		what     string
		commands []Command
	}{
		{what: "new cluster"},
		{what: "cluster with these lease IDs", commands: []Command{&GrantLease{ID: 1, TTL: 60}, &GrantLease{ID: 2, TTL: 71}}},
		{what: "used cluster", commands: []Command{put("other", "v", 0)}},
		{what: "compacted cluster", commands: []Command{put("other", "v", 0), del(mvcc.All), &Compact{Revision: 3}}},
		{what: "cluster that is compacted at revision 1", commands: []Command{&Compact{Revision: 1}}},
		{what: "cluster with a key of the table's name", commands: []Command{set("/t", "v")}},
	} {
		g.s = New()
		g.open(ClockSession{Term: 1})
		g.add(target.commands...)
		before := g.s.Copy()
		g.restore(saved, Swap{Table: "t"})
		g.pin("table in a %s", target.what)
		g.s = before
		g.restore(saved, Swap{Table: "t", IncludeLeased: true})
		g.advance(clustertime.Second)
		g.restore(saved, Swap{Table: "t", Overwrite: true})
		g.pin("leased keys in a %s", target.what)
	}

	g.s = New()
	g.open(ClockSession{Term: 1})
	g.restore(saved, Swap{Table: "due", Overwrite: true})
	g.restore(saved, Swap{Table: "v2", MinIndex: g.s.Index() + 9})
	g.restore(saved, Swap{Table: "v2", MinIndex: g.s.Index(), Overwrite: true})
	g.pin("deadline that has passed, and indices")
	g.restore(saved, Swap{Table: "large"})
	g.add(&Compact{Revision: 2}, &AdvanceJob{JobID: "job", Revision: 70_000})
	g.add(restoreCommands(g.t, g.s.Job().RestoreID(0), saved, Swap{Table: "t", IncludeLeased: true})...)
	g.add(&AdvanceJob{JobID: "job", Revision: 70_001, Step: RestoreStep{Ended: true}})
	g.pin("large key, and a job after a compaction")

	for i, invalid := range []struct {
		table string
		spoil func(*Swap)
	}{
		{table: "v2", spoil: func(w *Swap) { w.Table = "other" }},
		{table: "v3", spoil: func(w *Swap) { w.Table = "other" }},
		{table: "none", spoil: func(w *Swap) { w.Table = "none/" }},
		{table: "v2", spoil: func(w *Swap) { *w = Swap{Index: saved.tree.Get("/v2/k").Modified - 1, Chunks: w.Chunks, Sum: w.Sum} }},
		{table: "v2", spoil: func(w *Swap) { w.Chunks++ }},
		{table: "v2", spoil: func(w *Swap) { w.Sum[0]++ }},
		{table: "v2", spoil: func(w *Swap) { w.Now = -1 }},
		{table: "v2", spoil: func(w *Swap) { w.Now = 1<<62 + 1 }},
		{table: "v2", spoil: func(w *Swap) { w.Now = 1 << 62 }}, // the latest valid time
	} {
		commands := restoreCommands(g.t, fmt.Sprint("invalid ", i), saved, Swap{Table: invalid.table, Overwrite: true})
		invalid.spoil(&commands[len(commands)-1].(*CommitRestore).Swap)
		g.add(commands...)
	}
	g.add(&StageChunk{RestoreID: "unknown record", Number: 1, Records: "\x01?"})
	g.pin("invalid restores")
}

// commandLimit is the largest size of one part of a command.
type commandLimit struct {
	what    string
	size    int
	command func(size int) Command
}

// pinCommandLimits pins whether a command can be decoded at each limit, and just above it.
func (g *pinnedLog) pinCommandLimits(limits []commandLimit) {
	for _, limit := range limits {
		decodes := func(size int) bool {
			encoded, err := AppendCommand(nil, limit.command(size))
			if err == nil {
				_, err = EntryCommands(AppendBatch(nil, g.session, 0, 0, [][]byte{encoded}))
			}
			return err == nil
		}
		g.out.Linef("%s: %d is valid: %t, one more: %t", limit.what, limit.size, decodes(limit.size), decodes(limit.size+1))
	}
}

// crossCommandLimits checks the largest commands. A member with a lower limit could not decode an entry, and would stop.
func crossCommandLimits(g *pinnedLog) {
	nested := func(depth int) Command {
		txn := &mvcc.Txn{}
		for range depth {
			txn = &mvcc.Txn{Then: []mvcc.Op{txn}}
		}
		return &V3Write{Op: txn}
	}
	comparisons := func(count int) Command {
		txn := &mvcc.Txn{}
		for range count {
			txn.If = append(txn.If, mvcc.Compare{Span: mvcc.Span{Key: "k"}, Field: mvcc.FieldMod})
		}
		return &V3Write{Op: txn}
	}
	operand := func(n int) Command {
		test := mvcc.Compare{Span: mvcc.Span{Key: "k"}, Field: mvcc.FieldValue, Value: filler(n, 0)}
		return &V3Write{Op: &mvcc.Txn{If: []mvcc.Compare{test}}}
	}
	users := func(n int) Command {
		return NewReplaceAccess(&access.Access{Roles: []access.Role{{Name: "r", Ranges: rangeOf(filler(n, 0), "")}}})
	}
	historyEvents := func(n int) Command {
		return &PublishSettings{Capacity: Capacity{Memory: kib, Disk: kib}, QuotaBytes: kib, HistoryEvents: n}
	}
	g.pinCommandLimits([]commandLimit{
		{what: "v2 path", size: 16 * kib, command: func(n int) Command { return remove("/" + filler(n-1, 0)) }},
		{what: "v2 depth", size: 512, command: func(n int) Command { return remove(strings.Repeat("/a", n)) }},
		{what: "v2 value", size: mib, command: func(n int) Command { return set("/k", filler(n, 0)) }},
		{what: "v2 TTL", size: 3_153_600_000, command: func(n int) Command { return withTTL(set("/k", ""), uint64(n)) }},
		{what: "v3 key", size: 10 * mib, command: func(n int) Command { return del(mvcc.Span{Key: filler(n, 0)}) }},
		{what: "v3 key and value", size: 10 * mib, command: func(n int) Command { return put("k", filler(n-1, 0), 0) }},
		{what: "transaction depth", size: 128, command: nested},
		{what: "comparisons", size: 65_536, command: comparisons},
		{what: "operand", size: 10 * mib, command: operand},
		{what: "renewals", size: 256, command: func(n int) Command { return &RenewLeases{IDs: make([]int64, n)} }},
		{what: "secret", size: 65_664, command: func(n int) Command { return &SetSecret{Name: "s", Sealed: filler(n, 0)} }},
		{what: "key of a role", size: 262_130, command: users},
		{what: "name", size: 256, command: func(n int) Command { return &SetLabel{Name: filler(n, 0)} }},
		{what: "client name", size: 256, command: func(n int) Command { return &Compact{V3Header: V3Header{ClientName: filler(n, 0)}} }},
		{what: "URLs", size: 16, command: func(n int) Command { return &PublishMember{ID: 1, ClientURLs: make([]string, n)} }},
		{what: "URL", size: kib, command: func(n int) Command { return &PublishMember{ID: 1, ClientURLs: []string{filler(n, 0)}} }},
		{what: "v2 events", size: mib, command: historyEvents},
		{what: "source", size: kib, command: func(n int) Command { return &CommitRestore{Swap: Swap{Source: filler(n, 0)}} }},
		{what: "step", size: mib, command: func(n int) Command { return &AdvanceJob{JobID: "job", Step: RestoreStep{Text: filler(n, 0)}} }},
		{what: "chunk", size: 10*mib + kib, command: func(n int) Command { return &StageChunk{Records: filler(n, 0)} }},
	})
	g.addEach(4096, 4096, func(int) Command { return &Expire{} })
	g.add(put("a", filler(7*mib-kib, 0), 0), put("b", filler(7*mib, 0), 0))
	g.pin("largest entries")
}

// crossNestingLimits checks the limits that only nested transactions can reach.
func crossNestingLimits(g *pinnedLog) {
	readsAtDepth := func(depth int) func(int) Command {
		return func(count int) Command {
			txn := &mvcc.Txn{Then: slices.Repeat([]mvcc.Op{&mvcc.Range{Span: mvcc.Span{Key: "k"}}}, count)}
			for range depth - 1 {
				txn = &mvcc.Txn{Then: []mvcc.Op{txn}}
			}
			return &V3Write{Op: txn}
		}
	}
	rangeComparisons := func(count int) Command {
		tests := slices.Repeat([]mvcc.Compare{{Span: mvcc.Prefix("k"), Field: mvcc.FieldMod}}, count)
		txn := &mvcc.Txn{}
		for part := range slices.Chunk(tests, 50_000) {
			txn.Then = append(txn.Then, &mvcc.Txn{If: part})
		}
		return &V3Write{Op: txn}
	}
	g.pinCommandLimits([]commandLimit{
		{what: "operations at depth 2", size: 65_535, command: readsAtDepth(2)},
		{what: "operations at depth 128", size: 6080, command: readsAtDepth(128)},
		{what: "comparisons of ranges", size: 196_608, command: rangeComparisons},
	})
}

// crossEndOfSetup restores the initial data before and after the cluster version is set, at both levels.
func crossEndOfSetup(g *pinnedLog) {
	g.add(put("saved", "v", 0))
	commands := restoreCommands(g.t, "initial", g.s.Copy(), Swap{})
	for _, level := range []int{1, 2} {
		for steps := range len(commands) + 1 {
			g.s = New()
			g.open(ClockSession{Term: 1})
			g.add(&RaiseFeatureLevel{Level: level, Lineage: Lineage{1}})
			for _, c := range slices.Insert(slices.Clone(commands), steps, Command(&SetClusterVersion{Version: "3.7.0"})) {
				g.add(c)
			}
			g.pin("version after %d steps at level %d", steps, level)
		}
	}
}
