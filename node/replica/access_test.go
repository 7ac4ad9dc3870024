package replica

import (
	"context"
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node/internal/bubble"

	"github.com/stretchr/testify/require"
)

// A watch that began before a restarted member had applied its log ends when the log denies it.
func TestWatchAfterRestart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		access := (&access.Access{Enabled: true}).WithUser(access.User{Name: access.RootName, Password: "hash"})
		command := kernel.NewReplaceAccess(access)
		result, err := c.live[1].Propose(context.Background(), command)
		require.NoError(t, err)
		require.Nil(t, result.Err)
		require.True(t, c.live[1].Access().Enabled)
		for i := range c.live {
			c.stop(i)
		}
		c.start(1)
		require.False(t, c.live[1].Ready())
		_, err = c.live[1].Watch("/a", false, false, 0, nil)
		require.ErrorIs(t, err, ErrNotReady)
		c.start(0)
		require.Eventually(t, c.live[1].Ready, limit, time.Millisecond)
		_, err = c.live[1].Watch("/a", false, false, 0, nil)
		require.ErrorIs(t, err, ErrForbidden)
	})
}
