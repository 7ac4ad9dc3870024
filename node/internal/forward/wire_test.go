package forward

import (
	"errors"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/kernel"
	"holdfast/node/internal/request"
)

func TestReceiptRoundTrip(t *testing.T) {
	for _, want := range []request.Receipt{
		{LogIndex: 3, Term: 2},
		{LogIndex: 3, Term: 2, Accepted: true},
		{LogIndex: 3, Term: 2, Accepted: true, Renewal: &request.Renewal{Revision: 1}},
		{LogIndex: 3, Term: 2, Accepted: true, Renewal: &request.Renewal{Revision: 1 << 50, TTLs: []int64{10, 0, kernel.DeniedTTL}}},
		{LogIndex: 3, Term: 2, Accepted: true, Renewal: &request.Renewal{TTLs: make([]int64, kernel.MaxRenewals)}},
	} {
		got, err := decodeReceipt(appendReceipt(nil, want))
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func decodeError(response []byte) error {
	_, err := decodeResponse(response)
	return err
}

func TestFailedCheckRoundTrip(t *testing.T) {
	want := &kernel.Error{Code: kernel.CodeUnsafeChange, Cause: "no quorum"}
	require.Equal(t, want, decodeError(encodeError(want)))
}

func TestMalformedBodiesAreRejected(t *testing.T) {
	tooManyTTLs := append([]byte{3, 2, 1, 2}, make([]byte, kernel.MaxRenewals+1)...)
	for _, body := range [][]byte{{}, {3}, {3, 2}, {0, 2, 1}, {3, 2, 2}, {3, 2, 0, 0}, {3, 2, 1, 0x80}, tooManyTTLs} {
		_, err := decodeReceipt(body)
		require.ErrorIs(t, err, errMalformed, "%v", body)
	}
	_, _, err := decodeProposal(make([]byte, request.IDBytes-1))
	require.ErrorIs(t, err, errMalformed)
	for _, response := range [][]byte{{}, {statusFailedCheck}, {99}} {
		require.ErrorIs(t, decodeError(response), request.ErrUnknown)
	}
}

func FuzzPayloads(f *testing.F) {
	f.Add(encodeProposal(1, encodedSet(f)))
	f.Add(appendReceipt(nil, request.Receipt{LogIndex: 3, Term: 2}))
	f.Add(appendIndex(nil, 3, 2))
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = decodeResponse(b)
		if id, command, err := decodeProposal(b); err == nil {
			require.Equal(t, b, encodeProposal(id, command))
		}
		if receipt, err := decodeReceipt(b); err == nil {
			again, err := decodeReceipt(appendReceipt(nil, receipt))
			require.NoError(t, err)
			require.Equal(t, receipt, again)
		}
		if index, term, err := decodeIndex(b); err == nil {
			i, tm, err := decodeIndex(appendIndex(nil, index, term))
			require.NoError(t, err)
			require.Equal(t, []uint64{uint64(index), term}, []uint64{uint64(i), tm})
		}
	})
}

// A follower sends a command again after ErrNoLeader, so no error with an unknown outcome may arrive as ErrNoLeader.
func TestErrorResponsePreservesOutcome(t *testing.T) {
	for sent, want := range map[error]error{
		request.ErrNoLeader: request.ErrNoLeader,
		request.ErrStopped:  request.ErrNoLeader,
		request.ErrBusy:     request.ErrBusy,
		io.EOF:              request.ErrUnknown,
	} {
		require.ErrorIs(t, decodeError(encodeError(sent)), want)
		require.ErrorIs(t, decodeError(encodeError(errors.Join(sent, request.ErrUnknown))), request.ErrUnknown)
	}
}
