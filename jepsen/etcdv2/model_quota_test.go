package etcdv2

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
	"holdfast/kernel"
)

// The order checker accepts the kernel's rejections, and detects a store that enforces a different quota than it
// reports.
func TestOrderCheckerDetectsWrongQuota(t *testing.T) {
	for reported, want := range map[int64]string{2000: "", 1000: "beyond its quota of 1000", 9000: "returned code 1005"} {
		s := newRunBuilder(t)
		s.Entry(&kernel.SetQuota{Bytes: 2000})
		for _, o := range []jepsen.Operation{
			{Op: jepsen.Write, Key: "/d/a", Arg: "a~1400"},
			{Op: jepsen.InOrder, Key: "/d", Arg: "b"},
			{Op: jepsen.Update, Key: "/d/a", Arg: "c~1700"},
		} {
			o.Call = s.Now
			o.Member = "n1"
			s.effect(&o)
			s.Now += 10 * ms
			o.Return = s.Now
			s.Run.History = append(s.Run.History, o)
		}
		require.True(t, s.Run.History[1].OverQuota() && s.Run.History[2].OverQuota())
		for i := range s.Run.Commits {
			s.Run.Commits[i].Quota = reported
		}
		found := checkOrder(s.Run, jepsen.Limits{}).Findings
		if want == "" {
			require.Empty(t, found)
		} else {
			require.NotEmpty(t, found, want)
			require.Contains(t, found[0].Detail, want)
		}
	}
}
