package etcdv2

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holdfast/jepsen"
)

// dropUnobserved never changes a verdict, on random and mostly impossible histories.
func TestUnobservedOperationsCanBeDropped(t *testing.T) {
	verdicts := map[jepsen.Verdict]int{}
	dropped := 0
	rapid.Check(t, func(t *rapid.T) {
		values := []string{"a", "b", "c", "d"}
		var h jepsen.History
		free := map[int]int64{}
		for i := range rapid.IntRange(1, 9).Draw(t, "n") {
			p := rapid.IntRange(0, 3).Draw(t, "process")
			o := jepsen.Operation{Process: p, Key: "/k", Call: free[p] + int64(rapid.IntRange(1, 20).Draw(t, "gap"))}
			o.Return = o.Call + int64(rapid.IntRange(1, 40).Draw(t, "length"))
			free[p] = o.Return + 1
			o.Op = rapid.SampledFrom([]jepsen.Kind{jepsen.Read, jepsen.Write, jepsen.Write, jepsen.CAS, jepsen.Delete}).Draw(t, "op")
			o.Outcome = rapid.SampledFrom([]jepsen.Outcome{jepsen.OK, jepsen.OK, jepsen.Unknown, jepsen.Fail}).Draw(t, "outcome")
			value := func(l string) string { return rapid.SampledFrom(values).Draw(t, l) }
			switch o.Op {
			case jepsen.Write, jepsen.CAS:
				o.Arg = value("arg")
				if rapid.Bool().Draw(t, "unique") {
					o.Arg = fmt.Sprint(i)
				}
			}
			if o.Op == jepsen.CAS {
				o.Prev = value("prev")
			}
			if o.Op == jepsen.Read && o.Outcome == jepsen.OK || o.Op == jepsen.Delete && o.Outcome == jepsen.OK {
				o.Result = value("result")
				o.Missing = o.Op == jepsen.Read && rapid.Bool().Draw(t, "missing")
			}
			if o.Outcome == jepsen.Fail && (o.Op == jepsen.CAS || o.Op == jepsen.Delete) {
				o.ErrorCode = jepsen.CodeKeyNotFound
				o.Missing = true
				if o.Op == jepsen.CAS && rapid.Bool().Draw(t, "mismatch") {
					o.ErrorCode = jepsen.CodeTestFailed
					o.Missing = false
					o.Result = value("met")
				}
			}
			h = append(h, o)
		}
		pruned := dropUnobserved(h)
		full, _ := linearize("/k", registerOperations(h), time.Minute)
		short, _ := linearize("/k", registerOperations(pruned), time.Minute)
		require.Equal(t, full, short)
		verdicts[full]++
		dropped += len(h) - len(pruned)
	})
	require.Positive(t, verdicts[jepsen.Legal])
	require.Positive(t, verdicts[jepsen.Illegal])
	require.Positive(t, dropped)
}
