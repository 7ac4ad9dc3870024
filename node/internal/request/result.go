package request

import "holdfast/kernel"

// Result is the kernel's result of a proposed command, and the raft entry that contains the
// command.
type Result struct {
	kernel.Result
	// LogIndex and Term identify the entry. If Unlogged is set, they identify the last entry applied before the
	// rejection.
	LogIndex kernel.LogIndex
	Term     uint64
	// Unlogged reports whether the command was rejected without being logged.
	Unlogged bool
}
