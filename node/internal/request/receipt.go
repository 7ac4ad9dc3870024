package request

import "holdfast/kernel"

// ID identifies a proposed command. It is stored in the log, so that the proposer recognizes the command when it applies
// the entry.
type ID uint64

// IDBytes is the size of an encoded [ID], which is big-endian.
const IDBytes = 8

// Receipt is the leader's confirmation that a command is committed. Except for a renewal, it omits the result, which can be
// arbitrarily large, and which every member computes anyway.
type Receipt struct {
	// LogIndex and Term identify the entry that contains the command.
	LogIndex kernel.LogIndex
	Term     uint64
	// Accepted reports whether the state machine returned no [kernel.Error].
	Accepted bool
	// Renewal is set if the command is an accepted [kernel.RenewLeases].
	Renewal *Renewal
}

// Renewal is the result of a [kernel.RenewLeases]. Its fields are as in [kernel.V3Result].
type Renewal struct {
	Revision int64
	TTLs     []int64
}

// NewReceipt returns the receipt for an encoded command that has produced result, in the entry with the given index and term.
func NewReceipt(index kernel.LogIndex, term uint64, command []byte, result kernel.Result) Receipt {
	receipt := Receipt{LogIndex: index, Term: term, Accepted: result.Err == nil}
	if receipt.Accepted && kernel.RenewsLeases(command) && result.V3.Err == nil {
		receipt.Renewal = &Renewal{Revision: result.V3.Revision, TTLs: result.V3.TTLs}
	}
	return receipt
}
