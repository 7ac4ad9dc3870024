package request

import "holdfast/kernel"

// SmallBytes is the size up to which a command is small; see [CountedBytes].
const SmallBytes = 1 << 10

// CountedBytes returns the queue size to compare with the limit when adding an encoded command. Small commands and lease
// renewals may fill a queue to twice its limit, so that large writes cannot starve locks and leases.
func CountedBytes(queued int, command []byte) int {
	if len(command) <= SmallBytes || kernel.RenewsLeases(command) {
		return queued / 2
	}
	return queued
}
