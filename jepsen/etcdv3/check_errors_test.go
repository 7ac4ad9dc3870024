package etcdv3

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"holdfast/jepsen/internal/access"
	kernelaccess "holdfast/kernel/access"
)

func TestCheckerDetectsMethodThatAlwaysHangs(t *testing.T) {
	s := newElectionSample()
	for range minHangs {
		assert.Empty(t, allFindings(s.History))
		o := s.add("", 1900, 0, Request{Kind: TimeToLive, Lease: 1}, Response{})
		o.fail(failed, rpctypes.ErrTimeout)
		o.Return = 5000 * milli
	}
	assert.Contains(t, text(allFindings(s.History)), "this method never succeeded")
}

func TestStalledReadsExcuseOnlyMethodsThatRead(t *testing.T) {
	linearizable := Request{Kind: Range, Span: Span{Key: "k"}}
	serializable := Request{Kind: Range, Span: Span{Key: "k"}, Serializable: true}
	for name, c := range map[string]struct {
		earlier, hanging Request // the only read that succeeds, and the request that times out
		excused          bool
	}{
		"read":                   {earlier: linearizable, hanging: Request{Kind: TimeToLive, Lease: 1}, excused: true},
		"access change":          {earlier: linearizable, hanging: Request{Kind: RoleAdd, Role: "r"}, excused: true},
		"write":                  {earlier: linearizable, hanging: Request{Kind: Revoke, Lease: 1}},
		"local read":             {earlier: linearizable, hanging: serializable},
		"all linearizable reads": {earlier: serializable, hanging: linearizable},
	} {
		s := newElectionSample()
		s.Ops = slices.DeleteFunc(s.Ops, func(o *Op) bool { return o.Request.Kind.is(Leader, Observe) })
		s.add("", 100, 1, c.earlier, Response{})
		for range minHangs {
			o := s.add("", 1900, 0, c.hanging, Response{})
			o.fail(failed, rpctypes.ErrTimeout)
			o.Return = 5000 * milli
		}
		if c.excused {
			assert.Empty(t, allFindings(s.History), name)
		} else {
			assert.Contains(t, text(allFindings(s.History)), "this method never succeeded", name)
		}
	}
}

func TestOnlyOtherAccessChangesExcuseHangingAccessChange(t *testing.T) {
	for changes, excused := range []bool{false, false, true} {
		s := newElectionSample()
		s.Access = func(*Op, AccessSource, Interval) []*access.State {
			return slices.Repeat([]*access.State{{Access: new(kernelaccess.Access)}}, changes+1)
		}
		for range minHangs {
			o := s.add("", 1900, 0, Request{Kind: RoleAdd, Role: "r"}, Response{})
			o.fail(failed, rpctypes.ErrTimeout)
			o.Return = 5000 * milli
		}
		assert.Equal(t, excused, len(allFindings(s.History)) == 0, "%d changes", changes)
	}
}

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
