package replay

// maxCandidates bounds [AmbiguousTimeError.Candidates].
const maxCandidates = 10

// crossings finds where a series of points passes a target. Only a time can be passed more than once.
type crossings struct {
	target Target
	last   Point
	// beyond is set if last is later than the target, and returned once any point has gone back across the target.
	beyond, returned bool
	candidates       []Point
}

// add adds the next point in log order.
func (c *crossings) add(p Point) {
	beyond := c.target.precedes(p)
	if beyond && !c.beyond && c.last.Index != 0 && len(c.candidates) < maxCandidates {
		c.candidates = append(c.candidates, c.last)
	}
	c.returned = c.returned || c.beyond && !beyond
	c.beyond = beyond
	c.last = p
}

// check returns an [AmbiguousTimeError] if the points are out of order around the target.
func (c *crossings) check() error {
	if !c.returned {
		return nil
	}
	failure := &AmbiguousTimeError{Target: c.target, Candidates: c.candidates}
	if !c.beyond {
		failure.Candidates = append(failure.Candidates, c.last)
	}
	return failure
}
