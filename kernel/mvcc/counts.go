package mvcc

// Counts holds the numbers of executed operations, for metrics.
type Counts struct {
	// Puts, Deletes and Ranges include the operations in transactions. As in etcd, a comparison counts as a Range, and
	// a Delete counts once, however many keys it deletes.
	Puts, Deletes, Ranges uint64
	// PutBytes is the total size of the keys and values of the Puts.
	PutBytes uint64
	// Txns counts the transactions that executed more than one operation, excluding comparisons.
	Txns uint64
}

// Add adds other to c.
func (c *Counts) Add(other Counts) {
	c.Puts += other.Puts
	c.Deletes += other.Deletes
	c.Ranges += other.Ranges
	c.PutBytes += other.PutBytes
	c.Txns += other.Txns
}

// Count counts an operation that has succeeded with the result r.
func (c *Counts) Count(op Op, r *Result) {
	if c.count(op, r) > 1 {
		c.Txns++
	}
}

// count returns the number of operations that op has executed, excluding comparisons.
func (c *Counts) count(op Op, r *Result) (executed int) {
	switch op := op.(type) {
	case *Range:
		c.Ranges++
	case *Put:
		c.Puts++
		c.PutBytes += uint64(len(op.Key) + len(op.Value))
	case *Delete:
		c.Deletes++
	case *Txn:
		c.Ranges += uint64(len(op.If))
		for i, inner := range op.Branch(r.Succeeded) {
			executed += c.count(inner, &r.Results[i])
		}
		return executed
	}
	return 1
}

// CountWritten counts the events of a revision that the cluster has written without an [Op], as a transaction with one
// operation for each key. That is how etcd counts the deletion of a lease's keys.
func (c *Counts) CountWritten(events []Event) {
	for _, e := range events {
		if e.Deleted() {
			c.Deletes++
		} else {
			c.Puts++
			c.PutBytes += uint64(len(e.KV.Key) + len(e.KV.Value))
		}
	}
	if len(events) > 1 {
		c.Txns++
	}
}
