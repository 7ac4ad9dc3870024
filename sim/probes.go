package sim

import (
	"slices"

	"holdfast/jepsen"
	"holdfast/node"
	"holdfast/sim/internal/note"
	"holdfast/sim/limits"
)

// Probes detected by the host. A probe is a rare state that runs should reach. Members report additional probes.
const (
	probeInstallDuringExpiry  = "install during expiry"
	probeWrappedWatch         = "event history overflow during a waiting watch"
	probeLateExpiry           = "key expired in a later clock session"
	probeTornWrite            = "power cut in the middle of a write"
	probeCutAfterEarlyApply   = "power cut after unsynced entries were applied"
	probeResentDuringSync     = "entries resent during their sync"
	probeTruncationDuringSync = "log truncated during a sync"
	probeTwoLeaders           = "two concurrent leaders"
	probeQuickElections       = "leader deposed before it committed anything"
	probeRotFound             = "flipped bit detected at startup"
	probeWipedStart           = "wiped member restarted"
	probeHalfOpen             = "half-open connection"
	probeSecondInstall        = "second snapshot install in one process"
	probeRestartFromSnapshot  = "start from a snapshot only"
	probeForeign              = "member surrounded by another cluster"
	probeClone                = "cloned member requests votes"
	probeLeaderStops          = "leader shut down gracefully"
	probeBusyStop             = "write in progress during shutdown"
	probeSaveDuringChange     = "snapshot saved while the store changed"
	probeFullWindow           = "member blocked on a slow client"
	probeResumedRead          = "response resumed after a client pause"
	probeOtherLeader          = "leader change during a request"
	probePipeline             = "pipelined requests served"
	probeCutRequest           = "request aborted by its client"
	probeUndone               = "membership change rolled back"
	probeLeaderRemoved        = "leader removed"
	probeCompletedByNext      = "membership change completed by the next leader"
	probeRejectedChange       = "membership change rejected"
	probeRejectedOfTwo        = "one of two concurrent membership changes rejected"
	probePromotedCut          = "member promoted during a partition"
	probeRemovedStart         = "removed member restarted"
	probeReplaced             = "member replaced after disk loss"
	probeStray                = "member of another cluster at a new member's address"
	probeRestoreAcross        = "leader change during a restore"
	probeRestoreBySnapshot    = "restored archive replicated by snapshot"
	probeTableAcross          = "leader change during a table restore"
	probeTableRestoreResumed  = "table restore continued after its member crashed"
	probeBackupKept           = "table backup restored after its member crashed"
	probeManageJoining        = "management request to a joining member"
	probeManageRestarting     = "management request to a restarted member without a leader"
	probeManageRestoring      = "management request during a restore"
	probeHeldUpload           = "upload denied after its last byte"
	probeV3Overtaken          = "v3 watch overtaken by a compaction"
	probeV3Install            = "v3 watch continued across a snapshot install"
	probeSlowdown             = "all members slow until the end"
	probeCorrupted            = "bit flipped on a peer connection"
	probeCore                 = "majority checked while faults persist"
	probeLeaderOutside        = "leader outside the healed majority"
	probeV3Expiry             = "v3 lease ended in a later term"
	probeRevert               = "revert wrote keys"
	probeImport               = "import wrote keys"
	probeRepairSkipped        = "repair skipped keys"
	probeRepairConflict       = "key changed between a preview and its repair"
	probeRepairLeased         = "repair wrote keys with include_leased"
	probeRevertResumed        = "interrupted revert finished"
	probeImportResumed        = "interrupted import finished"
	probeImportPartial        = "import stopped after some keys"
	probeRevertNoSpace        = "revert rejected at the quota"
	probeRevertCompacted      = "revert rejected because its preview was compacted"
	probeTimelyUpload         = "write recoverable within two log intervals"
	probePruned               = "log file pruned"
	probeExtraBase            = "extra snapshot after a gap in the backup"
	probeBaseInRestore        = "base saved during a restore"
	probeRebuiltTime          = "state rebuilt for a time"
	probeContinuedUpload      = "upload checked for skipped entries"
	probeTotalLoss            = "cluster restored after a total loss"
	probeUsersApplied         = "users file applied"
	probeUsersDiffer          = "users file applied while members differ"
	probeUsersLeaderDiffers   = "users file applied by a leader that lacks it"
	probeUsersPassword        = "users file changed a password"
	probeUsersAfterRestore    = "users file applied again after a restore"
	probeUsersOpen            = "users file added to an open cluster"
	probeUsersConverged       = "users file converged after the faults"
)

// Probes returns the names of the member and host probes in display order. A probe that a sweep never reaches indicates
// a gap in coverage.
func Probes() []string {
	var out []string
	for _, p := range node.Probes() {
		out = append(out, string(p))
	}
	return append(out, probeInstallDuringExpiry, probeWrappedWatch, probeLateExpiry, probeTornWrite, probeTwoLeaders,
		probeQuickElections, probeCutAfterEarlyApply, probeResentDuringSync, probeTruncationDuringSync,
		probeRotFound, probeWipedStart, probeHalfOpen, probeSecondInstall, probeRestartFromSnapshot, probeForeign,
		probeClone, probeLeaderStops,
		probeBusyStop, probeSaveDuringChange, probeFullWindow, probeResumedRead, probeOtherLeader, probePipeline,
		probeCutRequest,
		probeUndone, probeLeaderRemoved, probeCompletedByNext, probeRejectedChange, probeRejectedOfTwo,
		probePromotedCut, probeRemovedStart, probeReplaced, probeStray,
		probeRestoreAcross, probeRestoreBySnapshot, probeTableAcross, probeTableRestoreResumed, probeBackupKept,
		probeManageJoining, probeManageRestarting, probeManageRestoring, probeHeldUpload, probeV3Overtaken,
		probeV3Install, probeV3Expiry, probeSlowdown, probeCorrupted, probeCore, probeLeaderOutside,
		probeRevert, probeImport, probeRepairSkipped, probeRepairConflict, probeRepairLeased, probeRevertResumed,
		probeImportResumed, probeImportPartial, probeRevertNoSpace, probeRevertCompacted,
		probeTimelyUpload, probeContinuedUpload, probePruned, probeExtraBase, probeBaseInRestore, probeRebuiltTime, probeTotalLoss,
		probeUsersApplied, probeUsersDiffer, probeUsersLeaderDiffers, probeUsersPassword, probeUsersAfterRestore, probeUsersOpen,
		probeUsersConverged,
		note.ProbeDataLoaded, note.ProbeLoaderDeposed, note.ProbeLeaderLacksSetting, note.ProbeRestoredClosed)
}

// LimitProbes returns the names of the probes for the store's limits. See package limits.
func LimitProbes() []string {
	var out []string
	for _, l := range limits.All() {
		if l.Unreached == "" {
			out = append(out, l.Probe())
		}
	}
	return out
}

// probeCounts counts how often each probe was reached.
type probeCounts map[string]int

func (pc probeCounts) reached(probe string) { pc.add(probe, 1) }

func (pc probeCounts) add(probe string, times int) {
	if times > 0 {
		pc[probe] += times
	}
}

// countProbes counts the probes that can be detected only after the run has finished.
func (pc probeCounts) countProbes(run *jepsen.Run, s *Stats, stops []stopRequested) {
	pc.add(probeWrappedWatch, s.WrappedWatches)
	pc.add(probeLateExpiry, s.LateExpiries)
	pc.countRoleProbes(run)
	pc.countCommitProbes(run)
	pc.countStopProbes(run, stops)
	pc.countSaveProbes(run)
	pc.countRestoreProbes(run)
	pc.countBackupProbes(run)
	pc.countManagementProbes(run)
	pc.countClientProbes(run.History)
	pc.countV3Probes(run)
}

// countClientProbes counts aborted and pipelined requests.
func (pc probeCounts) countClientProbes(history jepsen.History) {
	for i := range history {
		switch o := &history[i]; {
		case o.Behavior == jepsen.TruncatesRequest:
			pc.reached(probeCutRequest)
		case o.Process >= jepsen.ProcessStride && o.Outcome == jepsen.OK && o.Op != jepsen.RestoreTable:
			pc.reached(probePipeline)
		}
	}
}

// countRoleProbes counts the terms in which a leader committed nothing.
func (pc probeCounts) countRoleProbes(run *jepsen.Run) {
	roles := run.Roles
	led := map[uint64]bool{}       // terms with a leader
	committed := map[uint64]bool{} // never iterated
	for _, c := range run.Commits {
		committed[c.Term] = true
	}
	for _, r := range roles {
		if r.State == "leader" {
			led[r.Term] = true
		}
	}
	for term := range led { // iteration order does not matter
		if !committed[term] {
			pc.reached(probeQuickElections)
		}
	}
}

// countCommitProbes counts snapshot installs close to a key expiration, second installs in one process, and starts from
// a snapshot alone.
func (pc probeCounts) countCommitProbes(run *jepsen.Run) {
	type life struct {
		member string
		n      int
	}
	// Never iterated.
	begun := map[life]int64{}
	installs := map[life]int{}
	seen := map[life]bool{}
	for _, r := range run.Roles {
		if at := (life{member: r.Member, n: r.Life}); begun[at] == 0 {
			begun[at] = r.At
		}
	}
	var expired []int64 // times at which members applied expirations
	for _, c := range run.Commits {
		for i := range c.Events {
			if c.Events[i].Action == "expire" {
				expired = append(expired, c.At)
				break
			}
		}
	}
	next := 0
	for _, c := range run.Commits {
		at := life{member: c.Member, n: c.Life}
		first := !seen[at]
		seen[at] = true
		if !c.Restored {
			continue
		}
		if first && (begun[at] == 0 || c.At <= begun[at]) {
			pc.reached(probeRestartFromSnapshot)
			continue
		}
		installs[at]++
		if installs[at] == 2 {
			pc.reached(probeSecondInstall)
		}
		near := int64(run.Tick)
		for next < len(expired) && expired[next] < c.At-near {
			next++
		}
		if next < len(expired) && expired[next] <= c.At+near {
			pc.reached(probeInstallDuringExpiry)
		}
	}
}

// countSaveProbes counts snapshot downloads during which the member applied a newer write.
func (pc probeCounts) countSaveProbes(run *jepsen.Run) {
	for i := range run.History {
		o := &run.History[i]
		if o.Op != jepsen.Save && o.Op != jepsen.StaleSave || o.Outcome != jepsen.OK {
			continue
		}
		if slices.ContainsFunc(run.Commits, func(c jepsen.Commit) bool {
			return c.Member == run.Addrs[o.Member] && c.At > o.Call && c.At < o.Return && c.StoreIndex > o.EtcdIndex
		}) {
			pc.reached(probeSaveDuringChange)
		}
	}
}
