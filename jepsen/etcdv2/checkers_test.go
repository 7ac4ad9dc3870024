package etcdv2

import (
	"fmt"
	"testing"

	"holdfast/jepsen"
)

// BenchmarkCheckers runs the checkers on 10,000 operations and 30,000 commits.
func BenchmarkCheckers(b *testing.B) {
	s := newRunBuilder(b)
	for i := range 10_000 {
		o := jepsen.Operation{Op: jepsen.Write, Key: fmt.Sprintf("/d%d/k%d", i%5, i%50), Arg: fmt.Sprint("v", i), Process: i % 8}
		switch i % 5 {
		case 1:
			o.Op = jepsen.Read
			o.Arg = ""
		case 2:
			o.Op = jepsen.List
			o.Arg = ""
			o.Key = fmt.Sprintf("/d%d", i%3)
		case 3:
			o.Op = jepsen.InOrder
			o.Key = "/q"
		case 4:
			o.Op = jepsen.LocalRead
			o.Arg = ""
		}
		s.do(o)
		s.Entry()
	}
	r := s.End()
	r.Commits = r.Commits[:min(len(r.Commits), 60_000)]
	for _, c := range Checkers() {
		b.Run(c.Name, func(b *testing.B) {
			for b.Loop() {
				c.Check(r, jepsen.Limits{})
			}
		})
	}
}
