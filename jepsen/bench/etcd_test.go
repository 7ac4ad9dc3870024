//go:build nightly

package bench

import (
	"testing"

	"holdfast/jepsen/process"
)

func TestReportedV3WriteCountsMatchEtcdRevision(t *testing.T) { checkV3Counts(t, process.TestEtcd(t)) }

func TestBenchmarksRunAgainstEtcd(t *testing.T) {
	etcd := process.TestEtcd(t)
	checkRun(t, smallConfig(t, holdfast(t), etcd, "load/get"), 3)
	etcd.V3 = true
	checkRun(t, smallConfig(t, holdfast(t), etcd, "large/old-revision"), 3)
	checkRun(t, smallConfig(t, holdfast(t), etcd, "v3/large-range"), 5)
}
