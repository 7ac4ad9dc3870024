package kernel

// DecodeConditional decodes an encoded create, compare-and-swap or compare-and-delete. For all
// other commands it returns false. The strings of the result point into b.
//
// Clients that compete for a key use these three commands, and most of them fail. Package replica
// keeps the failures out of the log. Updates and deletes can fail too, if the key is missing, but
// they always go through the log.
func DecodeConditional(b []byte) (*KeyCommand, bool) {
	if !opcodeOf(b).keyOp().conditional() {
		return nil, false
	}
	d := new(decodedCommand)
	return &d.key, d.decode(b[0], b[1:]) == nil
}

// ConditionError returns the error that Apply would give for a command of DecodeConditional if it
// were the next one. It returns nil if the command would succeed, and for all other commands. Only Apply
// checks the quota of a compare-and-swap.
func (s *State) ConditionError(c *KeyCommand) *Error {
	failure := s.access.checkRevision(c.AccessRevision)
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

// ConditionFails reports whether ConditionError returns an error. It does not build that error,
// whose cause may contain two values.
func (s *State) ConditionFails(c *KeyCommand) bool {
	if s.access.checkRevision(c.AccessRevision) != nil || c.Op != OpCompareAndSwap && c.Op != OpCompareAndDelete {
		return s.ConditionError(c) != nil
	}
	n := s.tree.get(c.Path)
	return n == nil || n.Dir || !c.matches(n)
}

// CountFailed counts a command in Stats that failed with ConditionError and was not applied.
func (s *State) CountFailed(c *KeyCommand, failure *Error) {
	if failure.Code != CodeAccessChanged {
		s.stats.count(c, failure)
	}
}
