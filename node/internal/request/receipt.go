package request

import "holdfast/kernel"

// ID identifies a proposed command. It is stored in the log, so that the proposer recognizes the command when it applies
// the entry.
type ID uint64

// IDBytes is the size of an encoded [ID], which is big-endian.
const IDBytes = 8

// Receipt is the leader's confirmation that a command is committed. It omits the result, which can be arbitrarily large,
// and which every member computes anyway.
type Receipt struct {
	// LogIndex and Term identify the entry that contains the command.
	LogIndex kernel.LogIndex
	Term     uint64
	// Accepted reports whether the state machine returned no [kernel.Error].
	Accepted bool
}
