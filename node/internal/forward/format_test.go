package forward

import (
	"bytes"
	"testing"

	"holdfast/internal/golden"
	"holdfast/kernel"
	"holdfast/node/internal/request"

	"github.com/stretchr/testify/assert"
)

func TestFormatOfForwardedRequests(t *testing.T) {
	var s golden.Section
	s.Add("KindPropose request with ID 301", encodeProposal(301, []byte("command")), "command")
	for _, receipt := range golden.Examples[request.Receipt]() {
		s.Add("KindPropose response", appendReceipt(newResponse(), *receipt), receipt)
	}
	plain := request.Receipt{LogIndex: 303, Term: 302, Accepted: true}
	s.Add("KindPropose response without a renewal", appendReceipt(newResponse(), plain), plain)
	s.Add("KindReadIndex request in term 302", EncodeTerm(302))
	s.Add("KindReadIndex response with index 303, term 302", appendIndex(newResponse(), 303, 302))
	s.Add("KindCommitNotice with index 303, term 302", appendIndex(nil, 303, 302))
	s.Add("KindTerm response with term 302", EncodeTerm(302))

	for _, failure := range []struct {
		name string
		err  error
	}{
		{name: "unknown outcome", err: request.ErrUnknown},
		{name: "no leader", err: request.ErrNoLeader},
		{name: "stopped", err: request.ErrStopped},
		{name: "busy", err: request.ErrBusy},
		{name: "other", err: errMalformed},
	} {
		status, hasText := bytes.CutSuffix(encodeError(failure.err), []byte(failure.err.Error()))
		assert.True(t, hasText)
		s.Add("error, followed by its text: "+failure.name, status)
	}
	failedCheck := &kernel.Error{Code: kernel.CodeUnsafeChange, Cause: "cause"}
	s.Add("failed check", encodeError(failedCheck), failedCheck)
	s.Check(t, golden.Peers, "forward")
}
