package suite

import (
	"fmt"
	"slices"

	"holdfast/jepsen"
	"holdfast/jepsen/cluster"
	"holdfast/jepsen/etcdv2"
)

// Checkers returns the checkers of the cluster and the v2 API; see also [CheckV3]. A violation reported by one checker
// may cause findings in later checkers.
func Checkers() []jepsen.Checker { return append(cluster.Checkers(), etcdv2.Checkers()...) }

// CheckExternal runs the checkers of both APIs that work without the members' reports. See [etcdv2.CheckExternal] for
// the arguments.
func CheckExternal(r *jepsen.Run, proxies []string, lim jepsen.Limits) []jepsen.Result {
	results := etcdv2.CheckExternal(r, proxies, lim)
	direct := *r
	direct.V3 = slices.Clone(r.V3)
	for i := range direct.V3 {
		if o := &direct.V3[i]; slices.Contains(proxies, o.Member) { // each request may go to another member
			o.Member += fmt.Sprintf(" (request %d)", i)
		}
	}
	return append(results, CheckV3(&direct, lim)...)
}
