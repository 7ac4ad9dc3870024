package node_test

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/mvcc"
	"holdfast/node"
	"holdfast/node/auth"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// startWithUsers starts a node with authentication. The users ann and bob may use the prefixes "ann/" and "bob/".
func startWithUsers(t *testing.T) *node.Node {
	n := startNode(t)
	_, _, err := n.Member().ChangeAccess(t.Context(), node.Embedder(), func(a *access.Access) (*access.Access, error) {
		for _, name := range []string{"ann", "bob"} {
			permission := access.RangePermission{Span: mvcc.Prefix(name + "/"), Read: true, Write: true}
			a = a.WithRole(access.Role{Name: name, Ranges: []access.RangePermission{permission}})
			a = a.WithUser(access.User{Name: name, Roles: []string{name}})
		}
		return auth.Enable(a.WithUser(access.User{Name: access.RootName, Roles: []string{access.RootName}}))
	})
	require.NoError(t, err)
	return n
}

// as returns the v3 key space for a user. All users have the same address.
func as(n *node.Node, user string) *node.V3 { return n.Member().V3(node.Caller{Certified: user}) }

// fill creates 1,000 keys with a prefix.
func fill(t *testing.T, v *node.V3, prefix string) {
	for i := range 10 {
		txn := new(mvcc.Txn)
		for j := range 100 {
			txn.Then = append(txn.Then, &mvcc.Put{Key: fmt.Sprint(prefix, i, j)})
		}
		_, err := v.Do(t.Context(), txn, false)
		require.NoError(t, err)
	}
}

// expensiveTxn returns a transaction that puts "ann/done" after a comparison of a prefix. After fill, that costs about
// as much as a transaction may.
func expensiveTxn(prefix string) *mvcc.Txn {
	differs := mvcc.Compare{
		Span:     mvcc.Prefix(prefix),
		Field:    mvcc.FieldValue,
		Relation: mvcc.NotEqual,
		Value:    strings.Repeat("x", 1000*mvcc.BytesPerCost),
	}
	return &mvcc.Txn{If: []mvcc.Compare{differs}, Then: []mvcc.Op{&mvcc.Put{Key: "ann/done"}}}
}

func TestFloodOfExpensiveWritesDelaysOnlyItself(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := startWithUsers(t)
		fill(t, as(n, "ann"), "ann/k/")
		const flood = 100
		txn := expensiveTxn("ann/k/")
		var applied, rejected atomic.Int64
		var wg sync.WaitGroup
		for range flood {
			wg.Go(func() {
				_, err := as(n, "ann").Do(t.Context(), txn, false)
				if err == nil {
					applied.Add(1)
					return
				}
				assert.Equal(t, node.ErrBusy, node.Temporary(err))
				rejected.Add(1)
			})
		}
		synctest.Wait()

		// Another user's expensive writes overtake the flood, and so do the same user's renewals and cheap writes.
		fill(t, as(n, "bob"), "bob/")
		_, _, err := as(n, "ann").Renew(t.Context(), make([]int64, kernel.MaxRenewals))
		require.NoError(t, err)
		_, err = as(n, "ann").Do(t.Context(), &mvcc.Put{Key: "ann/cheap"}, false)
		require.NoError(t, err)
		assert.LessOrEqual(t, applied.Load(), int64(2))
		assert.Zero(t, rejected.Load())

		// The flood is slowed down, and what is left after the request timeout is rejected without an effect.
		wg.Wait()
		assert.Greater(t, applied.Load(), int64(flood/2))
		assert.Positive(t, rejected.Load())
		assert.Equal(t, applied.Load(), n.Member().Applied().V3.Keys.Get("ann/done").Version)
		time.Sleep(time.Second)
		load := n.Stats().WriteCost
		assert.Zero(t, load.Now)
		assert.EqualValues(t, rejected.Load(), load.Rejected)
	})
}

func TestTxnIsRetriedIfItsRangeGrowsAfterEstimate(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := startWithUsers(t)
		fill(t, as(n, "ann"), "ann/k/")
		_, err := as(n, "ann").Do(t.Context(), expensiveTxn("ann/k/"), false)
		require.NoError(t, err)

		var wg sync.WaitGroup
		wg.Go(func() {
			result, err := as(n, "ann").Do(t.Context(), expensiveTxn("ann/new/"), false)
			assert.NoError(t, err)
			assert.True(t, result.Succeeded, "the comparison fails for an empty range")
		})
		synctest.Wait() // the transaction has its estimate, and waits until the first one no longer counts
		fill(t, as(n, access.RootName), "ann/new/")
		wg.Wait()
		assert.EqualValues(t, 2, n.Member().Applied().V3.Keys.Get("ann/done").Version)
	})
}

// A client cannot get around its share by canceling requests.
func TestCanceledExpensiveWriteIsRejectedOrAwaited(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := startWithUsers(t)
		fill(t, as(n, "ann"), "ann/k/")
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := as(n, "ann").Do(ctx, expensiveTxn("ann/k/"), false)
		require.NoError(t, err)
		_, err = as(n, "ann").Do(ctx, expensiveTxn("ann/k/"), false)
		require.ErrorIs(t, err, context.Canceled)
		assert.Equal(t, node.Rejected, node.OutcomeOf(err))
		assert.EqualValues(t, 1, n.Member().Applied().V3.Keys.Get("ann/done").Version)
	})
}

func TestLeasesBelongToUsersWithoutRootRole(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := startWithUsers(t)
		for _, user := range []string{access.RootName, "ann", "ann", "bob"} {
			_, _, err := as(n, user).Grant(t.Context(), 0, 86400)
			require.NoError(t, err)
		}
		assert.Equal(t, map[string]int{"ann": 2, "bob": 1}, maps.Collect(n.Member().Applied().V3.Leases.Owners()))
		_, _, err := n.Member().ChangeAccess(t.Context(), node.Embedder(), auth.DeleteUser("ann"))
		require.NoError(t, err)
		assert.Equal(t, 2, n.Member().Applied().V3.Leases.Len())
	})
}
