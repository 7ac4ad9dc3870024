package kernel

import "holdfast/kernel/internal/wire"

// IsRoutineEntry reports whether an encoded entry changes only keys, leases, logins, cluster time and the labels that record
// successful backups. It neither validates nor copies the commands, and returns false if it cannot find them.
//
// A follower applies a committed routine entry before it has synced it, so a crash can take its state back to before that
// entry. Everything that a member uses without a leader, or saves outside the log, must therefore be left out: users and
// roles, members, settings, secrets and restores.
func IsRoutineEntry(b []byte) bool {
	r := wire.Reader{Rest: b}
	header, err := readEntryHeader(&r)
	if err != nil {
		return false
	}
	if header.kind == kindBatch {
		for range r.Count(MaxCommandsPerEntry) {
			family := r.Byte()
			if !isRoutineCommand(family, r.Bytes(MaxCommandBytes)) {
				return false
			}
		}
	}
	return r.End() == nil
}

// isRoutineCommand holds the list of routine commands. Its arguments are as for decodedCommand.decode.
func isRoutineCommand(family byte, payload []byte) bool {
	if len(payload) == 0 {
		return false
	}
	switch op := opcode(family)<<8 | opcode(payload[0]); op {
	case opExpire, opV3Write, opRevert, opCompact, opGrantLease, opRenewLeases, opRevokeLease, opPutLogin:
		return true
	case opSetLabel:
		var decoded decodedCommand
		if decoded.decode(family, payload) != nil {
			return false
		}
		name := decoded.other.(*SetLabel).Name
		return name == LabelLastBackup || name == LabelLastSnapshot || name == LabelSnapshotLevel
	default:
		return op.keyOp() != 0
	}
}
