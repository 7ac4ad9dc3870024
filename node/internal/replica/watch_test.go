package replica

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/tree"
	"holdfast/node/internal/request"
	"holdfast/node/internal/watch"

	"github.com/stretchr/testify/require"
)

// A long poll completes with its event, a rejected watch returns its error, and all watches terminate when the member
// stops.
func TestWatchEndsOnEventErrorOrStop(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		r := c.live[0]
		w, err := r.Watch(watch.V2Request{Path: "/a"})
		require.NoError(t, err)
		c.put(r, "/a", "1")
		c.put(r, "/a", "2")
		got := collect(t, w, 1)
		require.Len(t, got, 1)
		require.Equal(t, "1", got[0].Node.Value)

		for i := range kernel.DefaultHistoryEvents + 10 {
			_, err := r.Propose(context.Background(), Unprivileged(), set("/b", fmt.Sprint(i)))
			require.NoError(t, err)
		}
		_, err = r.Watch(watch.V2Request{Path: "/b", Since: 1})
		var rejected *kernel.Error
		require.ErrorAs(t, err, &rejected)
		require.Equal(t, kernel.CodeEventCleared, rejected.Code)

		w, err = r.Watch(watch.V2Request{Path: "/a"})
		require.NoError(t, err)
		c.stop(0)
		require.Empty(t, collect(t, w, 1))
		_, err = r.Watch(watch.V2Request{Path: "/a"})
		require.ErrorIs(t, err, ErrStopped)
	})
}

// Streams that begin anywhere in the event history, during writes, get every later event of their
// path in order, once.
func TestStreamingWatchReceivesAllEvents(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		r := c.live[0]
		first := c.put(r, "/d/a", "0").Event.Index
		const writes = 600
		done := make(chan struct{})
		go func() {
			defer close(done)
			for i := range writes {
				if _, err := r.Propose(context.Background(), Unprivileged(), set("/d/a", fmt.Sprint(i))); err != nil {
					t.Errorf("write: %v", err)
				}
			}
		}()
		for range 40 {
			w, err := r.Watch(watch.V2Request{Path: "/d", Recursive: true, Stream: true, Since: first})
			require.NoError(t, err)
			got := collect(t, w, writes/10)
			w.Close()
			for i, shared := range got {
				require.Equal(t, first+tree.Index(i), shared.Index)
			}
		}
		<-done
		require.Zero(t, r.Watchers())
	})
}

// collect reads a watcher until n events have arrived or the watch ends.
func collect(t *testing.T, w *watch.Watcher, n int) []*watch.SharedEvent {
	t.Helper()
	var got []*watch.SharedEvent
	for len(got) < n {
		select {
		case <-w.Ready():
			events, ended := w.Poll()
			got = append(got, events...)
			if ended {
				return got
			}
		case <-time.After(testTimeout):
			require.FailNow(t, "the events did not arrive")
		}
	}
	return got
}

// A watch that began before a restarted member had applied its log ends when the log denies it.
func TestWatchIsAuthorizedAfterRestart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		access := (&access.Access{Enabled: true}).WithUser(access.User{Name: access.RootName, Password: "hash"})
		command := kernel.NewReplaceAccess(access)
		result, err := c.live[1].Propose(context.Background(), Unprivileged(), command)
		require.NoError(t, err)
		require.Nil(t, result.Err)
		require.True(t, c.live[1].Access().Enabled)
		for i := range c.live {
			c.stop(i)
		}
		c.start(1)
		require.False(t, c.live[1].Ready())
		_, err = c.live[1].Watch(watch.V2Request{Path: "/a"})
		require.ErrorIs(t, err, ErrNotReady)
		c.start(0)
		require.Eventually(t, c.live[1].Ready, testTimeout, time.Millisecond)
		_, err = c.live[1].Watch(watch.V2Request{Path: "/a"})
		require.ErrorIs(t, err, ErrForbidden)
	})
}

// The write shares its entry with a change of the member table that cannot be saved.
func TestEventsOfLastEntryBeforeFatalErrorArePublished(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		failed := make(chan error, 1)
		r := newCluster(t, 1, func(cfg *Config) {
			cfg.Fatal = func(err error) { failed <- err }
			cfg.SaveHadLog = func(ids []uint64) error {
				if len(ids) > 1 {
					return os.ErrPermission
				}
				return nil
			}
		}).live[0]
		watcher, err := r.Watch(watch.V2Request{Path: "/k"})
		require.NoError(t, err)
		defer watcher.Close()

		urls := []string{"http://n1:2380"}
		resume := r.batcher.pause()
		r.batcher.drain(t.Context())
		for _, c := range []kernel.Command{set("/k", "v"), &kernel.AddMember{Member: kernel.Member{ID: 2, PeerURLs: urls, ClientURLs: urls}}} {
			require.NoError(t, r.batcher.submit(proposal{command: encoded(c), done: func(request.Receipt, error) {}}))
		}
		resume()
		require.ErrorIs(t, <-failed, os.ErrPermission)
		<-watcher.Ready()
		events, _ := watcher.Poll()
		require.Len(t, events, 1)
	})
}
