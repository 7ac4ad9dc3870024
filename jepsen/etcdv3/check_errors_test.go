package etcdv3

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

func TestNarrowTransactionMayExceedLimitOnRanges(t *testing.T) {
	for ranges, justified := range map[int]bool{minRangeLimit: false, minRangeLimit + 1: true} {
		s := newElectionSample()
		s.add("", 1900, 0, Request{Kind: Txn, If: make([]Compare, ranges)}, Response{}) // a transaction of equal width
		comparisons := slices.Repeat([]Compare{{Span: Span{Key: "a", End: "z"}}}, ranges)
		o := s.add("", 1900, 0, Request{Kind: Txn, If: comparisons}, Response{})
		o.fail(failed, rpctypes.ErrTooManyOps)
		assert.Equal(t, justified, (&checker{History: s.History}).justifies(o), ranges)
	}
}
