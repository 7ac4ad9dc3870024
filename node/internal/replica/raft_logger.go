package replica

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"holdfast/internal/logs"
	"holdfast/node/internal/guard"
	"holdfast/node/internal/members"
	"holdfast/node/internal/timing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// raftLogger adapts raft's logging. Many of raft's warnings describe normal events, such as elections and followers
// catching up, and are demoted to the debug level.
type raftLogger struct {
	hclog.Logger // receives debug messages
	log          *logs.Logger
	timing       *timing.Monitor
}

func newRaftLogger(log *logs.Logger, t *timing.Monitor) raftLogger {
	return raftLogger{Logger: log.Raw(), log: log, timing: t}
}

// Info implements hclog.Logger.
func (l raftLogger) Info(text string, args ...any) { l.Debug(text, args...) }

// Warn implements hclog.Logger.
func (l raftLogger) Warn(text string, args ...any) {
	switch text {
	case "Election timeout reached, restarting election":
		l.log.InfoRecurring("cannot elect a leader",
			l.lostQuorumCause("a majority of voters is unreachable, slow or not up to date"))
	case "failed to contact quorum of nodes, stepping down":
		l.log.Warnf("stepping down as leader: %s", l.lostQuorumCause("a majority of voters is unreachable or slow"))
	default:
		l.Debug(text, args...)
	}
}

// lostQuorumCause returns the likely cause of a lost quorum: this member's own problems if it has any, and otherwise
// fallback.
func (l raftLogger) lostQuorumCause(fallback string) string {
	return cmp.Or(strings.Join(l.timing.Current().Warnings(), "; "), fallback)
}

// Error implements hclog.Logger. Repeated failures to reach a peer are logged as a single recurring problem.
func (l raftLogger) Error(text string, args ...any) {
	// args alternates between keys and values. The value of the key "error" is the cause.
	var detail strings.Builder
	var cause any
	for i := 0; i+1 < len(args); i += 2 {
		if args[i] == "error" {
			cause = args[i+1]
		}
		fmt.Fprintf(&detail, " %v=%v", args[i], args[i+1])
	}
	if err, ok := cause.(error); ok && neverSent(err) {
		return // the reason is logged elsewhere, or the leader was deposed
	}
	if text == "failed to get log" && cause == raft.ErrLogNotFound {
		l.Debug(text, args...) // a leader sends a snapshot instead
		return
	}
	if text == "peer has newer term, stopping replication" {
		l.Debug(text, args...) // a leadership transfer ends in this way if a response arrives before the vote request
		return
	}
	if addr, found := unreachablePeer(text, args); found {
		l.log.InfoRecurring(unreachableText(addr), cause)
		return
	}
	l.log.WarnRecurring(text, strings.TrimPrefix(detail.String(), " "))
}

// neverSent reports whether err means that this member withheld a request.
func neverSent(err error) bool {
	return errors.Is(err, guard.ErrMissingCommitted) ||
		errors.Is(err, errHandedOver) ||
		errors.Is(err, raft.ErrNotLeader)
}

// unreachableMessages are the log messages with which raft reports a failed call. Their first attribute is the peer.
var unreachableMessages = []string{
	"failed to heartbeat to",
	"failed to appendEntries to",
	"failed to pipeline appendEntries",
	"failed to make requestVote RPC",
}

// unreachablePeer returns the peer's address if a raft log message reports an unreachable peer.
func unreachablePeer(text string, args []any) (addr raft.ServerAddress, found bool) {
	if !slices.Contains(unreachableMessages, text) {
		return "", false
	}
	switch peer := args[1].(type) {
	case raft.Server:
		return peer.Address, true
	case raft.ServerAddress:
		return peer, true
	}
	return "", false
}

func unreachableText(addr raft.ServerAddress) string {
	return fmt.Sprintf("peer %s is unreachable", addr)
}

// peerRecovered logs that a peer is reachable again.
func (l raftLogger) peerRecovered(rf *raft.Raft, id raft.ServerID) {
	for _, s := range members.Latest(rf) {
		if s.ID == id {
			l.log.Recovered(unreachableText(s.Address), fmt.Sprintf("peer %s is reachable again", s.Address))
		}
	}
}
