package raftrpc

import (
	"time"

	"github.com/hashicorp/raft"
)

// A replication request suppresses heartbeats for Config.HeartbeatTimeout/suppressDivisor. In the daemon this is 286 ms,
// which is more than the longest interval between the replication requests of an idle leader.
const suppressDivisor = 7

// suppressesHeartbeat reports whether a heartbeat can be skipped, and reported to raft as successful.
//
// raft sends each follower two streams of AppendEntries that reset its election timer: heartbeats and replication
// requests. On an idle cluster, replication requests are empty and almost as frequent as heartbeats. Skipping the
// heartbeat to a follower that has just confirmed the commit index saves almost half of all requests.
//
// As a result, raft's last contact time can be too recent by up to [Config.HeartbeatTimeout]/suppressDivisor. A leader
// without a quorum steps down that much later, and a follower can go that much longer without contact. The election
// timeout is several times longer. Reads do not rely on heartbeats.
func (t *Transport) suppressesHeartbeat(id raft.ServerID, term uint64) bool {
	progress := t.Progress(id)
	isRecent := time.Since(progress.CaughtUp) < t.cfg.HeartbeatTimeout/suppressDivisor
	return isRecent && progress.Term == term && progress.Number > t.forcedAfter.Load()
}

// ForceHeartbeats disables heartbeat suppression for each peer until it has acknowledged a request numbered above n. To
// find out which peers respond, call it before triggering heartbeats. n must not exceed [Transport.LastRequestNumber].
func (t *Transport) ForceHeartbeats(n uint64) {
	for {
		old := t.forcedAfter.Load()
		if old >= n || t.forcedAfter.CompareAndSwap(old, n) {
			return
		}
	}
}
