package metric

// Gauge is the fill level of a queue or a table.
type Gauge struct {
	// Now is the current size, and Limit is the maximum.
	Now, Limit uint64
	// Rejected counts the items rejected because the limit was reached.
	Rejected uint64
}
