package kernel

import (
	"bytes"
	"errors"
	"testing"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/require"
)

// isDecodeError reports whether an error is one that the decoders may return.
func isDecodeError(err error) bool {
	return errors.Is(err, ErrMalformed) || errors.Is(err, ErrNewerVersion) || errors.Is(err, ErrLimit)
}

// FuzzApply: no entry makes a state panic. An entry that fails changes nothing. After one that
// succeeds the state is consistent and can be restored.
func FuzzApply(f *testing.F) {
	session := ClockSession{Term: 4, ArchiveRestores: 2}
	f.Add(AppendOpening(nil, ClockSession{Term: 5}, -1))
	f.Add(AppendBatch(nil, session, 1<<62, 0, nil))
	all := batch(f, session, 5*clustertime.Second, someCommands()...)
	f.Add(all)
	f.Add(all[:len(all)-1])
	for _, c := range someCommands() {
		f.Add(batch(f, session, 7*clustertime.Second, c, &Expire{}))
	}
	before := snapshotBytes(f, settled(f).s)
	f.Fuzz(func(t *testing.T, entry []byte) {
		s := restored(t, before)
		input := bytes.Clone(entry)
		out, err := s.Apply(s.AppliedIndex()+1, input)
		require.Equal(t, entry, input, "the entry is only read")
		if err != nil {
			require.True(t, isDecodeError(err), "%v", err)
			require.Equal(t, before, snapshotBytes(t, s))
			return
		}
		for i := range input {
			input[i] = '?'
		}
		checkState(t, s)
		after := snapshotBytes(t, s)
		require.Equal(t, after, snapshotBytes(t, restored(t, after)))

		other := restored(t, before)
		again, err := other.Apply(other.AppliedIndex()+1, entry)
		require.NoError(t, err)
		require.Equal(t, out, again)
		require.Equal(t, s.HistoryHash(), other.HistoryHash())
	})
}

// FuzzDecodeCommand: what decodes encodes to the same bytes.
func FuzzDecodeCommand(f *testing.F) {
	for _, c := range someCommands() {
		b, err := AppendCommand(nil, c)
		require.NoError(f, err)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := DecodeCommand(b)
		if err != nil {
			require.True(t, isDecodeError(err), "%v", err)
			require.Zero(t, c)
			return
		}
		again, err := AppendCommand(nil, c)
		require.NoError(t, err)
		require.Equal(t, b, again)
	})
}

// FuzzDecodeEvent: what decodes encodes to the same bytes.
func FuzzDecodeEvent(f *testing.F) {
	require.Nil(f, settled(f).s.Replay(6, func(e *tree.Event) bool {
		f.Add(tree.AppendEvent(nil, e))
		return true
	}))
	f.Fuzz(func(t *testing.T, b []byte) {
		e, err := tree.DecodeEvent(b)
		if err != nil {
			require.ErrorIs(t, err, ErrMalformed)
			require.Nil(t, e)
			return
		}
		require.Equal(t, b, tree.AppendEvent(nil, e))
		e.Matches("/a", true)
	})
}

// FuzzRestore: no bytes cause a panic. A restored state is consistent, and its own snapshot
// restores to the same bytes. The test corrects the checksums first, because a fuzzer would
// never guess one.
func FuzzRestore(f *testing.F) {
	f.Add(snapshotBytes(f, settled(f).s))
	f.Add(snapshotBytes(f, New()))
	f.Add(snapshotOf(appendEnd(nil, endRecord{})))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, input := range [][]byte{b, withChecksums(b)} {
			s, err := LoadSnapshot(bytes.NewReader(input))
			if err != nil {
				require.True(t, errors.Is(err, ErrMalformed) || errors.Is(err, ErrNewerVersion), "%v", err)
				require.Nil(t, s)
				continue
			}
			checkState(t, s)
			again := snapshotBytes(t, s)
			require.Equal(t, again, snapshotBytes(t, restored(t, again)))
		}
	})
}
