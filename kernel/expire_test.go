package kernel

import (
	"fmt"
	"testing"

	"holdfast/kernel/access"
	"holdfast/kernel/author"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestKeysExpireInDeadlineOrder: nodes expire in the order of their deadlines and then of their paths. Each has
// its own event and index. Parent directories stay.
func TestKeysExpireInDeadlineOrder(t *testing.T) {
	l := newLeader(t)
	l.must(withTTL(set("/late", "1"), 3))
	l.must(withTTL(set("/dir/b", "2"), 2))
	l.must(withTTL(set("/dir/a", "3"), 2))
	l.must(withTTL(set("/soon", "4"), 1))
	l.must(withTTL(set("/now", "5"), 0))
	next, ok := l.s.NextDeadline()
	assert.True(t, ok)
	assert.EqualValues(t, 1, next)

	assert.Empty(t, l.expire(0), "a deadline of 0 would mean none: due at the next nanosecond")
	events := l.expire(2 * clustertime.Second)
	gone := []string{}
	for i, e := range events {
		assert.Equal(t, tree.ActionExpire, e.Action)
		assert.Equal(t, tree.Index(6+i), e.Index)
		assert.Equal(t, tree.Node{Path: e.Prev.Path, Created: e.Prev.Created, Modified: e.Index}, *e.Node)
		assert.Equal(t, 2*clustertime.Second, e.Clock.Now)
		gone = append(gone, e.Node.Path)
	}
	assert.Equal(t, []string{"/now", "/soon", "/dir/a", "/dir/b"}, gone)
	assert.Equal(t, "4", events[1].Prev.Value)
	assert.Equal(t, []string{"/dir", "/late"}, paths(l.s.View()))
	next, ok = l.s.NextDeadline()
	assert.True(t, ok)
	assert.Equal(t, 3*clustertime.Second, next)
	assert.Empty(t, l.expire(clustertime.Second-1), "not a nanosecond early")
	assert.Len(t, l.expire(1), 1)
	_, ok = l.s.NextDeadline()
	assert.False(t, ok)
	checkState(t, l.s)
}

// TestExpiredDirectoryIsRemovedInOneEvent: an expired directory is removed with its descendants in one event,
// whatever their deadlines.
func TestExpiredDirectoryIsRemovedInOneEvent(t *testing.T) {
	l := newLeader(t)
	l.must(withTTL(mkdir("/d"), 5))
	l.must(set("/d/forever", ""))
	l.must(withTTL(set("/d/same", ""), 5))
	l.must(withTTL(set("/d/e/later", ""), 50))
	l.must(withTTL(set("/d/sooner", ""), 2))
	assert.Len(t, l.expire(2*clustertime.Second), 1)
	events := l.expire(3 * clustertime.Second)
	require.Len(t, events, 1)
	assert.Equal(t, &tree.Node{Path: "/d", Dir: true, Created: 1, Modified: 7}, events[0].Node)
	assert.Equal(t, &tree.Node{Path: "/d", Dir: true, Created: 1, Modified: 1, Deadline: 5 * clustertime.Second},
		events[0].Prev)
	assert.Empty(t, paths(l.s.View()))
	assert.Empty(t, l.expire(100*clustertime.Second))
	checkState(t, l.s)
}

// TestRefreshKeepsKeyOnlyIfAppliedBeforeExpiry: a refresh before the expire command in the log keeps the key; after it,
// the refresh fails.
func TestRefreshKeepsKeyOnlyIfAppliedBeforeExpiry(t *testing.T) {
	refresh := withTTL(&KeyCommand{Op: OpUpdate, Path: "/k", Refresh: true}, 10)
	expire := &Expire{}

	l := newLeader(t)
	l.must(withTTL(set("/k", "v"), 1))
	l.advance(clustertime.Second)
	out := l.batch(expire, refresh)
	assert.Equal(t, &Error{Code: CodeKeyNotFound, Cause: "/k", Index: 2}, out.Results[1].Err)

	l = newLeader(t)
	l.must(withTTL(set("/k", "v"), 1))
	l.advance(clustertime.Second)
	out = l.batch(refresh, expire)
	assert.Nil(t, out.Results[0].Err)
	n, _ := l.s.View().Get("/k")
	assert.Equal(t, 11*clustertime.Second, n.Deadline, "counted from the time at which the refresh applied")
}

// TestKeyPastDeadlineIsReadableUntilExpireCommand: a key whose deadline has passed can be read and written until the
// next expire command.
func TestKeyPastDeadlineIsReadableUntilExpireCommand(t *testing.T) {
	l := newLeader(t)
	l.must(withTTL(set("/k", "v"), 1))
	l.advance(5 * clustertime.Second)
	l.must(set("/other", ""))
	n, failure := l.s.View().Get("/k")
	require.Nil(t, failure)
	assert.EqualValues(t, -4, l.s.View().Clock.TTLSeconds(n.Deadline))
	l.must(&KeyCommand{Op: OpCompareAndSwap, Path: "/k", Value: "w", PrevValue: "v"})
	assert.Empty(t, l.expire(0))
}

func TestExpireCommandRemovesLimitedNumberOfKeys(t *testing.T) {
	l := newLeader(t)
	const keys = 2*MaxExpirePerCommand + 1
	list := make([]Command, keys)
	for i := range list {
		list[i] = withTTL(set(fmt.Sprintf("/d%d/k%d", i%7, i), ""), 1)
	}
	l.batch(list...)
	l.advance(clustertime.Second)
	out := l.batch(&Expire{}, set("/between", ""), &Expire{})
	assert.Len(t, out.Events, 2*MaxExpirePerCommand+1)
	assert.Equal(t, "/between", out.Events[MaxExpirePerCommand].Node.Path)
	assert.Equal(t, []Result{{}, {Event: out.Events[MaxExpirePerCommand]}, {}}, out.Results)
	assert.Len(t, l.expire(0), 1)
	assert.Empty(t, l.expire(0))
	checkState(t, l.s)
}

func TestExpiredLeaseDeletesItsKeys(t *testing.T) {
	l := newLeader(t)
	l.v3(&GrantLease{ID: 1, TTL: 10}, put("a", "", 1), put("b", "", 1), put("c", "", 1), put("c", "detached", 0))

	l.advance(20 * clustertime.Second) // a stall
	renewed := l.batch(&Expire{}, &RenewLeases{IDs: []int64{1, 2}})
	assert.Equal(t, []int64{10, 0}, renewed.Results[1].V3.TTLs, "a renewal that waited takes effect before the expiry")

	l.advance(4 * clustertime.Second)
	l.batch(&Expire{})
	l.s = restored(t, snapshotBytes(t, l.s))
	l.open(ClockSession{Term: 2})
	l.advance(6*clustertime.Second - 1)
	assert.Empty(t, l.batch(&Expire{}).Changes)
	deadline, _ := l.s.NextDeadline()
	assert.Equal(t, l.s.Now()+1, deadline, "a new leader does not renew the lease")

	l.advance(1)
	var deleted []mvcc.KeyValue
	for _, e := range l.batch(&Expire{}).Changes {
		deleted = append(deleted, *e.KV)
	}
	expiry := author.Stamp{Author: &author.Author{Kind: author.LeaseExpiry}}
	assert.Equal(t, []mvcc.KeyValue{{Key: "a", Mod: 6, Stamp: expiry}, {Key: "b", Mod: 6, Stamp: expiry}}, deleted)
	assert.Equal(t, mvcc.ErrLeaseNotFound, l.do(put("a", "", 1)).V3.Err)
	assert.Equal(t, mvcc.ErrLeaseNotFound, l.do(&RevokeLease{ID: 1}).V3.Err)
}

func TestNumberOfLeasesExpiredPerEntryIsLimited(t *testing.T) {
	l := newLeader(t)
	for id := range int64(MaxExpirePerCommand + 1) {
		l.v3(&GrantLease{ID: id + 1})
	}
	l.expire(lease.MinTTL * clustertime.Second)
	assert.Equal(t, 1, l.s.V3().Leases.Len())
}

func TestLoginsExpireUnlessRenewed(t *testing.T) {
	l := newLeader(t)
	l.batch(&PutLogin{TokenHash: "a", User: "ann", Password: "hash", TTL: loginTTL}, &PutLogin{
		TokenHash: "b",
		User:      "bob",
		Password:  "hash",
		TTL:       loginTTL,
	})
	l.advance(loginTTL - 1)
	l.batch(&PutLogin{TokenHash: "b", User: "bob", Password: "hash", TTL: loginTTL})
	l.s = restored(t, snapshotBytes(t, l.s))
	assert.Equal(t, &access.Login{TokenHash: "a", User: "ann", Password: "hash", Deadline: loginTTL}, l.s.Logins().Get("a"))
	next, _ := l.s.NextDeadline()
	assert.Equal(t, loginTTL, next)
	l.expire(1)
	assert.Nil(t, l.s.Logins().Get("a"))
	assert.NotNil(t, l.s.Logins().Get("b"))
	l.expire(loginTTL)
	_, ticking := l.s.NextDeadline()
	assert.False(t, ticking)
	assert.Zero(t, l.s.Access().Revision)
}
