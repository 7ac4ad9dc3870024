package etcdv3

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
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
