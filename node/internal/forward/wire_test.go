package forward

import (
	"bytes"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/kernel"
	"holdfast/kernel/tree"
	"holdfast/node/internal/request"
)

func TestResultRoundTrip(t *testing.T) {
	event := &tree.Event{
		Action: tree.ActionSet,
		Index:  9,
		Node:   &tree.Node{Path: "/a", Value: "v", Created: 9, Modified: 9},
	}
	for _, want := range []request.Result{
		{LogIndex: 3, Term: 2},
		{LogIndex: 3, Term: 2, Result: kernel.Result{Event: event}},
		{LogIndex: 3, Term: 2, Result: kernel.Result{Err: &kernel.Error{Code: 101, Cause: "[a != b]", Index: 7}}},
	} {
		got, err := decodeResult(appendResult(nil, want))
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestReadFrameRejectsInvalidLength(t *testing.T) {
	for name, b := range map[string][]byte{
		"a length that promises 4 GiB": {0xff, 0xff, 0xff, 0xff, 1, 0, 0, 0, 0, 0, 0, 0, 0},
		"a length below the head":      {0, 0, 0, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0},
	} {
		_, err := readFrame(bytes.NewReader(b))
		require.ErrorIs(t, err, errFrame, name)
	}
	_, err := readFrame(bytes.NewReader([]byte{0, 0x10, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 'x'}))
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
}

func FuzzFrames(f *testing.F) {
	f.Add(appendFrame(nil, frame{kind: framePropose, id: 7, body: encodedSet(f)}))
	f.Add(appendFrame(nil, frame{kind: frameResult, id: 7, body: appendResult(nil, request.Result{LogIndex: 3, Term: 2})}))
	f.Add(appendFrame(nil, frame{kind: frameIndex, id: 7, body: appendIndex(nil, 3, 2)}))
	f.Fuzz(func(t *testing.T, b []byte) {
		got, err := readFrame(bytes.NewReader(b))
		if err != nil {
			return
		}
		require.Equal(t, b[:len(got.body)+frameHeadBytes], appendFrame(nil, got))
		if result, err := decodeResult(got.body); err == nil {
			again, err := decodeResult(appendResult(nil, result))
			require.NoError(t, err)
			require.Equal(t, result, again)
		}
		if index, term, err := decodeIndex(got.body); err == nil {
			i, tm, err := decodeIndex(appendIndex(nil, index, term))
			require.NoError(t, err)
			require.Equal(t, []uint64{uint64(index), term}, []uint64{uint64(i), tm})
		}
	})
}
