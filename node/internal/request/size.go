package request

// SmallBytes is the size up to which a request may fill a queue to twice its byte limit, so that large writes cannot
// starve locks, reads and key expiry.
const SmallBytes = 1 << 10

// CountedBytes returns the queue size to compare with the limit when adding an item; see SmallBytes.
func CountedBytes(queued, item int) int {
	if item <= SmallBytes {
		return queued / 2
	}
	return queued
}
