package sim

import (
	"bytes"
	"encoding/binary"
	"testing"

	"holdfast/jepsen"
	"holdfast/kernel"
	"holdfast/sim/internal/note"
	"holdfast/transport"
	"holdfast/transport/link"

	"github.com/stretchr/testify/require"
)

// newLeading returns a world in which m1 leads term 2 from index 5. Members m1 to m3 vote, and m4 is a learner.
func newLeading(t *testing.T) (*reporting, *process) {
	r := newReporting(t, 4)
	leader := r.members[0]
	own := &leader.m.configurations
	for i, p := range r.members {
		p.checked = true
		p.memberID = p.m.Name
		own.used = append(own.used, jepsen.MemberInfo{ID: p.memberID, Addr: peerAddr(p.m), Votes: i < 3})
	}
	leader.beginLeadership(5, 2)
	return r, leader
}

// takeViolation requires exactly one violation, which contains text, and removes it.
func (r *reporting) takeViolation(text string) {
	r.t.Helper()
	require.Len(r.t, r.violations, 1)
	require.Contains(r.t, r.violations[0].Detail, text)
	r.violations = nil
}

func TestReadNeedsNewConfirmationsFromVoters(t *testing.T) {
	r, leader := newLeading(t)
	before := r.nextInstant()
	read := leader.newArrival()
	leader.noteConfirmation("m2", 2, before)
	leader.noteConfirmation("m3", 3, r.nextInstant())
	leader.noteConfirmation("m4", 2, r.nextInstant())
	leader.checkReadServed(5, 5, read)
	r.takeViolation("only 1 of 3 voters")

	leader.noteConfirmation("m2", 2, r.nextInstant())
	leader.checkReadServed(5, 5, read)
	require.Empty(t, r.violations)
	leader.checkReadServed(4, 5, read)
	r.takeViolation("nor led its term")
}

func TestConfirmationCountsOnceItHasArrived(t *testing.T) {
	r, leader := newLeading(t)
	read := leader.newArrival()
	preamble := make([]byte, preambleBytes)
	copy(preamble, append([]byte(preambleMagic), byte(transport.ProtoLink)))
	var out, back callReader
	out.sent(leader, &back, preamble)
	back.sent(r.members[1], &out, preamble)

	var request, response bytes.Buffer
	require.NoError(t, link.WriteMessage(&request, link.KindTerm, nil))
	require.NoError(t, link.WriteMessage(&response, link.KindTerm|responseBit, binary.AppendUvarint(nil, 2)))
	out.sent(leader, &back, request.Bytes())
	for _, b := range response.Bytes() {
		back.sent(r.members[1], &out, []byte{b})
	}
	back.arrived(preambleBytes + response.Len() - 1)
	leader.checkReadServed(5, 5, read)
	r.takeViolation("only 1 of 3 voters")
	back.arrived(1)
	leader.checkReadServed(5, 5, read)
	require.Empty(t, r.violations)
}

func TestOnlyRoutineCommandsMayBeAppliedBeforeTheirSync(t *testing.T) {
	r, p := newLeading(t)
	p.durable.pending = []pendingEntry{{logEntry: logEntry{index: 7, term: 2}}}
	apply := func(index uint64, c kernel.Command) {
		encoded, err := kernel.AppendCommand(nil, c)
		require.NoError(t, err)
		require.NoError(t, p.durable.noteCommands(kernel.AppendBatch(nil, kernel.ClockSession{Term: 2}, 0, 0, [][]byte{encoded})))
		p.checkChangeSynced(index)
	}
	apply(6, &kernel.SetQuota{})
	apply(7, &kernel.RevokeLease{ID: 1})
	apply(7, &kernel.SetLabel{Name: kernel.LabelLastSnapshot})
	require.Empty(t, r.violations)
	apply(7, &kernel.SetLabel{Member: 1, Name: kernel.LabelRack})
	r.takeViolation("changes the label rack")
	apply(8, &kernel.DeleteSecret{Name: "s"})
	r.takeViolation("DeleteSecret")
}

func TestEmptyFirstEntryAllowsChangeOfConfiguration(t *testing.T) {
	r, leader := newLeading(t)
	leader.m.configurations.leads = 2
	change := &jepsen.Configuration{Index: 7, Term: 2}
	leader.noteAcknowledgment("m2", &peerCall{term: 2, last: 4})
	leader.noteAcknowledgment("m4", &peerCall{term: 2, last: 5})
	r.checkSingleChange(leader, change)
	r.takeViolation("before committing an entry of its own term")

	leader.noteAcknowledgment("m2", &peerCall{term: 2, last: 5})
	r.checkSingleChange(leader, change)
	require.Empty(t, r.violations)
}

func TestChangeNeedsNewResponsesFromResultingVoters(t *testing.T) {
	for _, change := range []note.MemberChange{
		{Kind: note.Addition, ID: "m5"},
		{Kind: note.Removal, ID: "m3"},
		{Kind: note.Update, ID: "m3", Addrs: []string{"new:2380"}},
	} {
		r, leader := newLeading(t)
		before := r.nextInstant()
		leader.notedChangeArrived()
		leader.noteAcknowledgment("m2", &peerCall{sent: before})
		leader.noteAcknowledgment("m3", &peerCall{sent: r.nextInstant()})
		leader.noteAcknowledgment("m4", &peerCall{sent: r.nextInstant()})
		leader.checkChangeAccepted(leader.leading(), change)
		r.takeViolation("resulting voters")

		leader.noteAcknowledgment("m2", &peerCall{sent: r.nextInstant()})
		leader.checkChangeAccepted(leader.leading(), change)
		require.Empty(t, r.violations)
	}
}
