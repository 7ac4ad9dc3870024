package etcdv3

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTableRestoreMayWriteOnlyWhatTheRuleAllows(t *testing.T) {
	put := func(key string, lease int64) Request {
		return Request{Kind: Put, Span: Span{Key: key}, Value: "v", Lease: lease}
	}
	after := func(previous *revision, writes ...Request) *revision {
		x := previous.execute(&Request{Kind: Txn, Then: writes})
		return &revision{number: previous.number + 1, store: x.now, previous: previous, events: x.events}
	}
	empty := &revision{number: 1}
	locked := after(empty, put("t/lock/2", 2))
	plain := put("t/plain", 0)
	saved := after(empty, plain, put("t/a", 1), put("t/b", 1), put("t/lock/1", 1))
	a := put("t/a", 9)
	b := put("t/b", 9)
	unlock := Request{Kind: Delete, Span: Span{Key: "t/lock/2"}}
	for _, c := range []struct {
		name                        string
		rev                         *revision
		overwrite, mayBeEmpty, want bool
	}{
		{name: "overwrites", rev: after(locked, plain, a, b), overwrite: true, want: true},
		{name: "omits a leased key", rev: after(locked, plain, a), overwrite: true},
		{name: "splits a lease", rev: after(locked, plain, a, put("t/b", 8)), overwrite: true},
		{name: "deletes a holder", rev: after(locked, plain, a, b, unlock), overwrite: true},
		{name: "re-creates a holder", rev: after(locked, plain, a, b, put("t/lock/1", 9)), overwrite: true},
		{name: "skips leased keys", rev: after(empty, plain), want: true},
		{name: "restores leased keys", rev: after(empty, plain, a, b)},
		{name: "restores leased keys into an empty store", rev: after(empty, plain, a, b), mayBeEmpty: true, want: true},
		{name: "changes an existing table", rev: after(after(empty, plain), a, b), mayBeEmpty: true},
	} {
		r := tableRestore{
			Restore:    Restore{Overwrite: c.overwrite},
			span:       directory("t"),
			sources:    []*revision{saved},
			mayBeEmpty: c.mayBeEmpty,
		}
		assert.Equal(t, c.want, r.mayHaveCreated(c.rev), c.name)
	}
}
