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
