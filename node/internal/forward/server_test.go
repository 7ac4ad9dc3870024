package forward

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"holdfast/node/internal/request"
	"holdfast/transport/link"
)

func TestServerRejectsMalformedCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := newTestClient(t, fakeLeader{}).Propose(t.Context(), 1, []byte("\xffgarbage"))
		require.ErrorIs(t, err, request.ErrUnreadable)
	})
}

func TestServerRejectsMalformedTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newTestClient(t, fakeLeader{})
		for _, payload := range []string{"", "\x80", "\x02x"} {
			_, err := client.roundTrip(t.Context(), link.KindReadIndex, []byte(payload))
			require.ErrorIs(t, err, request.ErrUnreadable, "%q", payload)
		}
	})
}

func TestOnlyLeadersCommitNoticeIsRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newTestClient(t, fakeLeader{})
		client.server.NotifyCommitted(5, 2)
		synctest.Wait()
		require.EqualValues(t, 5, client.notices.index)

		client.setLeader("n2:2380")
		client.server.NotifyCommitted(6, 2)
		synctest.Wait()
		require.EqualValues(t, 5, client.notices.index)
	})
}
