package watch

import (
	"testing"

	"holdfast/kernel/mvcc"

	"github.com/stretchr/testify/require"
)

func revisionsOf(responses []V3Response) (revisions []int64) {
	for _, r := range responses {
		for _, e := range r.Events {
			revisions = append(revisions, e.KV.Mod)
		}
	}
	return revisions
}

func TestWatchesMissNothingAcrossSuspension(t *testing.T) {
	for name, laterWrites := range map[string][]int64{"with changes": {4, 5}, "without changes": nil} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.watch(mvcc.All)
			f.do(&mvcc.Put{Key: "a"})
			older := f.store.History()
			f.do(&mvcc.Put{Key: "b"}) // neither matched nor read before the suspension

			f.hub.Suspend()
			released := f.hub.latest.Load().store
			require.Zero(t, released.Size())
			f.RequestProgress()
			require.Empty(t, f.drain(), "neither a compaction nor progress is reported")
			_, revision, compacted, err := f.Add(V3Request{Span: mvcc.Span{Key: "a"}, Start: 2})
			require.NoError(t, err)
			require.Equal(t, []int64{3, 0}, []int64{revision, compacted})
			f.hub.Publish(older)
			require.Empty(t, f.drain(), "an older history does not end the suspension")

			for range laterWrites {
				_, err := f.store.Do(&mvcc.Put{Key: "c"}, f)
				require.NoError(t, err)
			}
			f.publish()
			responses := f.drain()
			require.Equal(t, append(append([]int64{2, 3}, laterWrites...), 2), revisionsOf(responses))
			require.EqualValues(t, AllWatches, responses[len(responses)-1].Watch.ID)
		})
	}
}

func TestWatchEndsIfHistoryAfterSuspensionLacksItsEvents(t *testing.T) {
	f := newFixture(t)
	f.watch(mvcc.All)
	f.do(&mvcc.Put{Key: "a"})
	f.hub.Suspend()
	f.hub.Publish(mvcc.NewAt(9, 9).History())
	responses := f.drain()
	require.Len(t, responses, 1)
	require.EqualValues(t, 9, responses[0].Compacted)
}

func TestSuspensionDuringPollLosesNoEvent(t *testing.T) {
	f := newFixture(t)
	f.watch(mvcc.All)
	f.watch(mvcc.All)
	f.do(&mvcc.Put{Key: "a"})
	f.match()
	var responses []V3Response
	f.poll(func(r V3Response) {
		responses = append(responses, r)
		f.hub.Suspend()
	})
	require.Len(t, responses, 1)
	require.Empty(t, f.drain())
	f.publish()
	require.Equal(t, []int64{2, 2}, revisionsOf(append(responses, f.drain()...)))
}
