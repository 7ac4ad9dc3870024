package etcdv2_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/jepsen"
	"holdfast/jepsen/etcdv2"

	"github.com/stretchr/testify/require"
)

// A client restores the last snapshot that it has saved.
func TestClientRestoresLastSavedSnapshot(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network, endpoint := member(t)
		start := time.Now()
		c := &etcdv2.Client{
			Endpoint: endpoint, Timeout: 10 * time.Second, KeepArchive: true, Dial: network.Host("c").Dial,
			Now: bubble.Clock(),
		}
		defer c.Close()
		do := func(o jepsen.Operation) jepsen.Operation { return c.Do(context.Background(), o) }
		restore := jepsen.Operation{Op: jepsen.Restore, Key: "/"}

		early := do(restore)
		require.Equal(t, jepsen.Fail, early.Outcome)
		require.Contains(t, early.Error, "run a Save first")

		require.Equal(t, jepsen.OK, do(jepsen.Operation{Op: jepsen.Write, Key: "/k", Arg: "saved"}).Outcome)
		saved := do(jepsen.Operation{Op: jepsen.Save, Key: "/"})
		require.Equal(t, jepsen.OK, saved.Outcome, saved.Error)
		require.Equal(t, jepsen.OK, do(jepsen.Operation{Op: jepsen.Write, Key: "/k", Arg: "later"}).Outcome)
		var done jepsen.Operation
		require.Eventually(t, func() bool { // retry until the member is ready
			done = do(restore)
			return done.Outcome == jepsen.OK
		}, 20*time.Second, 10*time.Millisecond)
		require.Equal(t, []uint64{saved.EtcdIndex, saved.RaftIndex}, []uint64{done.Archive, done.ArchiveEntry})
		read := do(jepsen.Operation{Op: jepsen.Read, Key: "/k"})
		require.Equal(t, "saved", read.Result)
		require.Greater(t, read.EtcdIndex, saved.EtcdIndex+1)

		restore.Variants = "truncated"
		require.Equal(t, http.StatusBadRequest, do(restore).Status)
		restore.Variants = "foreign"
		require.Equal(t, jepsen.OK, do(restore).Outcome)
		read = do(jepsen.Operation{Op: jepsen.Read, Key: "/k"})
		require.Equal(t, "saved", read.Result)
		require.Greater(t, read.EtcdIndex, etcdv2.ClockIndex(start), "the member treats the archive as another cluster's")
	})
}
