package sim

import (
	"testing"

	"holdfast/sim/engine"

	"github.com/stretchr/testify/assert"
)

// clientStreams returns both directions of a client's connection to a member.
func clientStreams(t *testing.T) (w *world, requests, responses engine.Tap) {
	n := testNemesis(t)
	requests, responses = n.s.w.tap(&n.s.client.Machine, &n.s.members[0].Machine)
	return n.s.w, requests, responses
}

// The probes follow a client that stops reading and then continues.
func TestCoverageProbesRecordStreamPauseAndResume(t *testing.T) {
	w, requests, responses := clientStreams(t)
	requests.Blocked()
	responses.Arrived(0, nil, false)
	assert.Empty(t, w.probeCounts)
	responses.Blocked()
	responses.Read(longUnread - 1)
	responses.Arrived(0, nil, true)
	assert.Equal(t, probeCounts{probeFullWindow: 1}, w.probeCounts)
	responses.Read(longUnread)
	responses.Arrived(0, nil, false)
	assert.Equal(t, probeCounts{probeFullWindow: 1, probeResumedRead: 1}, w.probeCounts)
}

// The probe is reached if a leader is elected between a request and its response.
func TestCoverageProbeDetectsLeaderChangeDuringRequest(t *testing.T) {
	w, requests, responses := clientStreams(t)
	for _, c := range []struct{ sent, responded, want int }{{0, 1, 0}, {1, 1, 0}, {1, 2, 1}} {
		w.counts.Leaders = c.sent
		requests.Sent(nil, 0, 0, false)
		w.counts.Leaders = c.responded
		responses.Arrived(0, nil, false)
		assert.Equal(t, c.want, w.probeCounts[probeOtherLeader])
	}
}

func TestCorruptionAffectsOnlyPeerConnections(t *testing.T) {
	s := testNemesis(t).s
	s.members[0].cond.corruptPerMille = 1000
	for preamble, corrupted := range map[string]bool{"HFST\x02": true, "HFST\x04": false, "GET /": false} {
		requests, responses := s.w.tap(&s.members[1].Machine, &s.members[0].Machine)
		requests.Sent([]byte(preamble), 0, 0, false)
		for _, direction := range []engine.Tap{requests, responses} {
			data := []byte("amount=100")
			direction.Sent(data, 0, 0, false)
			assert.Equal(t, corrupted, string(data) != "amount=100", "%q", preamble)
		}
	}
}
