package etcdv3

import (
	"testing"

	"github.com/stretchr/testify/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"holdfast/httpd"
	"holdfast/internal/bubble"
)

func TestIdleWatchReportsProgressRepeatedly(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		revision := m.put("other", nil)
		stream := m.watch(t.Context(), &pb.WatchCreateRequest{Key: []byte("k"), ProgressNotify: true})
		for range 3 {
			response := next(t, stream)
			assert.Empty(t, response.Events)
			assert.Equal(t, revision, response.Header.Revision)
		}
	})
}
