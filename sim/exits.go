package sim

import (
	"slices"
	"strings"

	"holdfast/node"
	"holdfast/sim/engine"
	"holdfast/wal"

	"github.com/hashicorp/raft"
)

// An excuse lists the errors with which a process may exit in some situation. The host sees only their text. An exit with
// any other error is a crash, so that an expected failure cannot hide an unexpected one.
type excuse []string

func excuseOf(errs ...error) (e excuse) {
	for _, err := range errs {
		e = append(e, err.Error())
	}
	return e
}

var (
	// diskFaultErrors has the guest's texts for EIO and ENOSPC.
	diskFaultErrors = excuse{"I/O error", "No space left on device"}
	// damageErrors report that a member has read damaged data.
	damageErrors = excuseOf(wal.ErrCorrupt, wal.ErrEntriesLost)
	// misreadErrors includes the absence of entries that only an unreadable snapshot has.
	misreadErrors = slices.Concat(damageErrors, excuseOf(raft.ErrLogNotFound))
	// destroyedErrors is keyed by faultState.destroyed.
	destroyedErrors = map[string]excuse{
		corrupted: damageErrors,
		wiped:     slices.Concat(unexpectedMemberErrors, excuse{"member/id: " + node.ErrDamaged.Error()}),
	}
	// unexpectedMemberErrors keep a static member with an empty disk from starting, if it has run before or is not listed.
	unexpectedMemberErrors = append(excuseOf(node.ErrBootstrapped, node.ErrUnverified, node.ErrNotMember),
		"--initial-cluster does not include this member", "--initial-cluster lists no other members")
	// removedErrors allows for a removal before the member's first start.
	removedErrors = excuseOf(node.ErrSelfRemoved, node.ErrNotMember, node.ErrUnverified)
	// unverifiedErrors means that no peer has confirmed a new member in time.
	unverifiedErrors = excuseOf(node.ErrUnverified)
	// foreignErrors is for a process of another cluster, whose peers may report that it has lost its log.
	foreignErrors = excuseOf(node.ErrBootstrapped, node.ErrUnverified)
	// connectionErrors are the ways in which a node fails to reach a peer.
	connectionErrors = excuse{
		"transport: dial ", "no response from ", "no valid response from ", // a query has failed
		"specify the peer address of a running member",       // gossip has failed
		"this server is not configured to join that cluster", // cluster.ErrNotJoined: gossip works, but the query has failed
	}
	// outsiderErrors is for a node whose flags or data are wrong on purpose.
	outsiderErrors = slices.Concat(unexpectedMemberErrors, excuseOf(node.ErrSelfRemoved, node.ErrOtherMember))
)

// covers reports whether a process that has printed output has exited with status 1 and one of the errors.
func (x excuse) covers(e engine.Exit, output []string) bool {
	message := finalError(output)
	return e.Exited && e.Code == 1 && slices.ContainsFunc(x, func(text string) bool { return strings.Contains(message, text) })
}

// failedToReachJoinAddress reports whether a process that has printed output has exited because it could not reach the
// address in --join.
func failedToReachJoinAddress(e engine.Exit, output []string) bool {
	return strings.HasPrefix(finalError(output), "--join: ") && connectionErrors.covers(e, output)
}

// finalError returns the last error in a process's output, which can span several lines. It omits the other log lines, which
// may mention errors that the process has survived. They can also follow, because other goroutines run until the exit.
func finalError(output []string) string {
	isLogLine := func(line string) bool { return strings.HasPrefix(line, "[") }
	isFatal := func(line string) bool { return strings.HasPrefix(line, "[ERROR] fatal:") }
	var lines []string
	for _, line := range slices.Backward(output) {
		if isFatal(line) || !isLogLine(line) {
			lines = slices.Insert(lines, 0, line)
		}
		if isLogLine(line) && len(lines) > 0 {
			break
		}
	}
	return strings.Join(lines, "\n")
}

// explainsExit reports whether an injected fault explains the exit of a process that has printed output.
func (c *faultState) explainsExit(e engine.Exit, output []string, at int64) bool {
	return destroyedErrors[c.destroyed].covers(e, output) || c.diskFaultExplainsExit(e, output, at)
}

// diskFaultExplainsExit is like explainsExit, but considers only disk operations that failed or returned a flipped bit.
func (c *faultState) diskFaultExplainsExit(e engine.Exit, output []string, at int64) bool {
	return c.hadDiskFault(at) && diskFaultErrors.covers(e, output) || c.misread && misreadErrors.covers(e, output)
}
