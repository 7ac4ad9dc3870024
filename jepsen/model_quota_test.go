package jepsen

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/kernel"
)

// The order checker accepts the kernel's rejections, and detects a store that enforces a different quota than it
// reports.
func TestOrderCheckerDetectsWrongQuota(t *testing.T) {
	for reported, want := range map[int64]string{2000: "", 1000: "beyond its quota of 1000", 9000: "returned code 1005"} {
		s := newRunBuilder(t)
		s.entry(&kernel.SetQuota{Bytes: 2000})
		for _, o := range []Operation{
			{Op: Write, Key: "/d/a", Arg: "a~1400"},
			{Op: InOrder, Key: "/d", Arg: "b"},
			{Op: Update, Key: "/d/a", Arg: "c~1700"},
		} {
			o.Call = s.now
			o.Member = "n1"
			s.effect(&o)
			s.now += 10 * ms
			o.Return = s.now
			s.r.History = append(s.r.History, o)
		}
		require.True(t, s.r.History[1].OverQuota() && s.r.History[2].OverQuota())
		for i := range s.r.Commits {
			s.r.Commits[i].Quota = reported
		}
		found := checkOrder(s.r, Limits{}).Findings
		if want == "" {
			require.Empty(t, found)
		} else {
			require.NotEmpty(t, found, want)
			require.Contains(t, found[0].Detail, want)
		}
	}
}
