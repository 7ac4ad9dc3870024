package replica

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// testBase is the base size of the members in these tests, in values of testValueBytes. They hold three times as much.
const (
	testBase       = 8
	testValueBytes = 300 << 10
)

func newSmallMember(t *testing.T) (*testCluster, *Replica) {
	c := newCluster(t, 1, func(cfg *Config) { cfg.BaseBytes = testBase * (testValueBytes + 1024) })
	return c, c.live[0]
}

// putValues writes the keys "0" to count-1, with values that depend on version.
func (c *testCluster) putValues(r *Replica, count, version int) {
	for i := range count {
		c.propose(r, &kernel.V3Write{Op: &mvcc.Put{Key: fmt.Sprint(i), Value: strings.Repeat(strconv.Itoa(version%10), testValueBytes)}})
		c.propose(r, &kernel.Compact{Revision: r.Applied().V3.Keys.Revision()})
	}
}

func ownSnapshot(t *testing.T, r *Replica) []byte {
	exported, err := r.ExportSnapshot(1)
	require.NoError(t, err)
	var snapshot bytes.Buffer
	_, err = exported.WriteTo(&snapshot)
	require.NoError(t, err)
	return snapshot.Bytes()
}

// installPartly makes a member install a snapshot of its own state, and pauses before the end. finish provides the rest, or
// fails the read, and returns the result of the install.
func installPartly(t *testing.T, r *Replica) (finish func(readErr error) error) {
	snapshot := bytes.NewBuffer(ownSnapshot(t, r))
	reader, writer := io.Pipe()
	done := make(chan error, 1)
	go func() { done <- r.newFSM().Restore(reader) }()
	_, err := writer.Write(snapshot.Next(snapshot.Len() - 1))
	require.NoError(t, err)
	synctest.Wait()
	return func(readErr error) error {
		var rest io.Reader = snapshot
		if readErr != nil {
			rest = iotest.ErrReader(readErr)
		}
		_, err := io.Copy(writer, rest)
		writer.CloseWithError(err)
		return <-done
	}
}

func TestStoreUpToBaseServesWhileItInstallsSnapshot(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, r := newSmallMember(t)
		c.putValues(r, testBase*11/8, 0) // as much as a store at the base has with its histories
		held, release := r.HoldState(t.Context())
		defer release()

		finish := installPartly(t, r)
		view, err := r.Local()
		require.NoError(t, err)
		require.Equal(t, testBase*11/8, view.V3.Keys.Len())
		require.Error(t, finish(io.ErrUnexpectedEOF))
		c.put(r, "/still", "working")
		require.NoError(t, held.Err())
	})
}

func TestLargeStoreRejectsReadsWhileItInstallsSnapshot(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, r := newSmallMember(t)
		c.putValues(r, 2*testBase, 0)
		hash, _, err := r.StateHash()
		require.NoError(t, err)
		held, release := r.HoldState(t.Context())
		defer release()

		finish := installPartly(t, r)
		require.Zero(t, r.Applied().V3.Keys.Len())
		require.ErrorIs(t, context.Cause(held), ErrLowMemory)
		heldLate, releaseLate := r.HoldState(t.Context())
		defer releaseLate()
		require.ErrorIs(t, context.Cause(heldLate), ErrNotReady)
		_, localErr := r.Local()
		_, linearizableErr := r.Linearizable(t.Context())
		_, exportErr := r.ExportSnapshot(0)
		_, _, hashErr := r.StateHash()
		_, proposeErr := r.Propose(t.Context(), Unprivileged(), set("/k", "v"))
		for i, err := range []error{localErr, linearizableErr, exportErr, hashErr, proposeErr} {
			require.ErrorIs(t, err, ErrNotReady, i)
		}
		require.False(t, r.Ready())
		require.True(t, r.CatchingUp())
		ready := make(chan bool)
		go func() { ready <- r.WaitReady(t.Context()) }()
		synctest.Wait()

		require.NoError(t, finish(nil))
		require.True(t, <-ready)
		hashAfter, _, err := r.StateHash()
		require.NoError(t, err)
		require.Equal(t, hash, hashAfter)
		_, err = r.ExportSnapshot(0)
		require.NoError(t, err)
		c.put(r, "/k", "v")
	})
}

func TestMemberWaitsForAnotherSnapshotAfterDrop(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, r := newSmallMember(t)
		c.putValues(r, 2*testBase, 0)
		snapshot := ownSnapshot(t, r)
		machine := r.newFSM()
		unsaved, err := machine.Snapshot() // raft has not started to persist it
		require.NoError(t, err)

		require.Error(t, machine.Restore(io.NopCloser(bytes.NewReader(snapshot[:len(snapshot)-1]))))
		require.Nil(t, unsaved.(*fsmSnapshot).state.Load(), "it would keep the old data in memory")
		require.ErrorIs(t, unsaved.Persist(nil), errSnapshotSuperseded)
		unsaved.Release()
		require.False(t, r.Ready())
		entry := &raft.Log{Index: r.appliedIndex() + 1, Type: raft.LogConfiguration}
		require.ErrorContains(t, machine.applyAll([]*raft.Log{entry}, make([]any, 1)), "the old data was released")

		require.NoError(t, machine.Restore(io.NopCloser(bytes.NewReader(snapshot))))
		c.put(r, "/k", "v")
		require.Equal(t, 2*testBase, r.Applied().V3.Keys.Len())
	})
}

func TestOnlyCopiesThatMayCauseExcessAreShed(t *testing.T) {
	for name, test := range map[string]struct {
		stored, overwritten int
		excess              int64
		shed                bool
	}{
		"store at the base":     {stored: testBase, overwritten: testBase, excess: 1},
		"few writes":            {stored: 2 * testBase, overwritten: testBase / 2, excess: 1},
		"many writes":           {stored: 2 * testBase, overwritten: 2 * testBase, excess: 1, shed: true},
		"store alone too large": {stored: 4 * testBase, overwritten: 1, excess: testBase * testValueBytes},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c, r := newSmallMember(t)
				c.putValues(r, test.stored, 0)
				held, release := r.HoldState(t.Context())
				defer release()
				c.putValues(r, test.overwritten, 1)
				c.putValues(r, test.overwritten, 2)
				require.NoError(t, held.Err(), "the estimate alone cancels nothing")

				require.Equal(t, test.shed, r.ShedCopies(test.excess))
				require.Equal(t, test.shed, held.Err() != nil)
				require.False(t, r.ShedCopies(test.excess))
			})
		})
	}
}

func TestDefragmentWaitsUntilNoCopyIsHeld(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, r := newSmallMember(t)
		c.propose(r, &kernel.V3Write{Op: &mvcc.Put{Key: "old", Value: "value"}})
		c.putValues(r, testBase, 0)
		c.putValues(r, testBase, 1) // trims the history, which refers to the old key
		before := r.Applied().V3.Keys.Get("old")
		held, release := r.HoldState(t.Context())
		defer release()
		collections := 0
		done := make(chan bool)
		go func() { done <- r.Defragment(func() { collections++ }) }()
		synctest.Wait()
		require.Same(t, before, r.Applied().V3.Keys.Get("old"))

		require.True(t, r.ShedCopies(1), "the copy fits, but prevents the remedy")
		require.Error(t, held.Err())
		require.True(t, <-done)
		require.Greater(t, collections, 1)
		require.NotSame(t, before, r.Applied().V3.Keys.Get("old"))
		require.Equal(t, before, r.Applied().V3.Keys.Get("old"))
	})
}

func TestAppendWaitsForSnapshotWhoseCopyNoLongerFits(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, r := newSmallMember(t)
		c.putValues(r, 2*testBase, 0)
		require.False(t, r.state.memory.fitsSecondCopy())
		r.disk.beginSnapshot(0, r.state.memory.newCopy())
		c.putValues(r, testBase, 1)
		r.state.memory.written.Add(testValueBytes)

		appended := make(chan struct{})
		go func() {
			r.beforeAppend(1)
			close(appended)
		}()
		synctest.Wait()
		select {
		case <-appended:
			t.Fatal("the append did not wait")
		default:
		}
		r.disk.endSnapshot()
		<-appended
	})
}
