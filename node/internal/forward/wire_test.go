package forward

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/kernel"
	"holdfast/node/internal/request"
)

func TestReceiptRoundTrip(t *testing.T) {
	for _, accepted := range []bool{false, true} {
		want := request.Receipt{LogIndex: 3, Term: 2, Accepted: accepted}
		got, err := decodeReceipt(appendReceipt(nil, want))
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestFailedCheckRoundTrip(t *testing.T) {
	want := &kernel.Error{Code: kernel.CodeUnsafeChange, Cause: "no quorum"}
	require.Equal(t, want, errorFrame(7, want).rejection())
}

func TestMalformedBodiesAreRejected(t *testing.T) {
	for _, body := range [][]byte{{}, {3}, {3, 2}, {0, 2, 1}, {3, 2, 2}, {3, 2, 1, 0}} {
		_, err := decodeReceipt(body)
		require.ErrorIs(t, err, errFrame, "%v", body)
	}
	_, _, err := decodeProposal(make([]byte, request.IDBytes-1))
	require.ErrorIs(t, err, errFrame)
	require.ErrorIs(t, frame{kind: frameFailedCheck}.rejection(), request.ErrUnknown)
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
	f.Add(appendFrame(nil, frame{kind: framePropose, id: 7, body: encodeProposal(1, encodedSet(f))}))
	f.Add(appendFrame(nil, frame{kind: frameReceipt, id: 7, body: appendReceipt(nil, request.Receipt{LogIndex: 3, Term: 2})}))
	f.Add(appendFrame(nil, frame{kind: frameIndex, id: 7, body: appendIndex(nil, 3, 2)}))
	f.Fuzz(func(t *testing.T, b []byte) {
		got, err := readFrame(bytes.NewReader(b))
		if err != nil {
			return
		}
		require.Equal(t, b[:len(got.body)+frameHeadBytes], appendFrame(nil, got))
		if id, command, err := decodeProposal(got.body); err == nil {
			require.Equal(t, got.body, encodeProposal(id, command))
		}
		if receipt, err := decodeReceipt(got.body); err == nil {
			again, err := decodeReceipt(appendReceipt(nil, receipt))
			require.NoError(t, err)
			require.Equal(t, receipt, again)
		}
		if index, term, err := decodeIndex(got.body); err == nil {
			i, tm, err := decodeIndex(appendIndex(nil, index, term))
			require.NoError(t, err)
			require.Equal(t, []uint64{uint64(index), term}, []uint64{uint64(i), tm})
		}
	})
}

// A follower sends a command again after ErrNoLeader, so no error with an unknown outcome may arrive as ErrNoLeader.
func TestErrorFramePreservesOutcome(t *testing.T) {
	for sent, want := range map[error]error{
		request.ErrNoLeader: request.ErrNoLeader,
		request.ErrStopped:  request.ErrNoLeader,
		request.ErrBusy:     request.ErrBusy,
		io.EOF:              request.ErrUnknown,
	} {
		require.ErrorIs(t, errorFrame(7, sent).rejection(), want)
		require.ErrorIs(t, errorFrame(7, errors.Join(sent, request.ErrUnknown)).rejection(), request.ErrUnknown)
	}
}
