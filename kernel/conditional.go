package kernel

// DecodeConditional decodes a create, compare-and-swap or compare-and-delete command. It returns false for any other or
// invalid command. The strings of the result point into b.
//
// Clients that compete for a key use these three commands, and most attempts fail. Package replica uses
// [State.ConditionError] to keep those failures out of the log.
func DecodeConditional(b []byte) (*KeyCommand, bool) {
	if !opcodeOf(b).keyOp().conditional() {
		return nil, false
	}
	d := new(decodedCommand)
	return &d.key, d.decode(b[0], b[1:]) == nil
}

// ConditionError returns the error that Apply would return if c, a result of DecodeConditional, were the next command.
// It returns nil if c would succeed. It does not check the quota for a compare-and-swap; only Apply does.
func (s *State) ConditionError(c *KeyCommand) *Error {
	failure := s.checkAccessRevision(c.AccessRevision)
	if failure != nil {
		failure.Index = s.index
		return failure
	}
	switch c.Op {
	case OpCreate:
		failure = s.checkCreate(c, c.Path)
	case OpCompareAndSwap:
		_, failure = s.compareForSwap(c)
	case OpCompareAndDelete:
		_, failure = s.compare(c)
	}
	return failure
}

// ConditionFails reports whether ConditionError would return an error. It avoids formatting the cause, which can
// contain two large values.
func (s *State) ConditionFails(c *KeyCommand) bool {
	if s.checkAccessRevision(c.AccessRevision) != nil || c.Op != OpCompareAndSwap && c.Op != OpCompareAndDelete {
		return s.ConditionError(c) != nil
	}
	n := s.tree.Get(c.Path)
	return n == nil || n.Dir || !c.matches(n)
}

// CountFailed adds a command that ConditionError rejected, and that was therefore never applied, to Stats.
func (s *State) CountFailed(c *KeyCommand, failure *Error) {
	if failure.Code != CodeAccessChanged {
		s.stats.count(c, failure)
	}
}
