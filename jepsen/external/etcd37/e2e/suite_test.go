//go:build linux

// Package e2e runs go.etcd.io/etcd/tests/v3/e2e, etcd's own tests of its flags, logs, tools and JSON gateway.
package e2e

import (
	"regexp"
	"testing"
	"time"

	"holdfast/jepsen/external/etcd37"
)

// exceptions lists every test that does not pass. Its reason must show that the difference cannot harm a user who does
// not know about it.
var exceptions = []etcd37.Exception{
	{
		Reason: "grpc-proxy and gateway are not included. They exit with an error that names the alternatives.",
		Tests:  "TestGrpcProxyAutoSync TestGrpcProxyTLSVersions TestGateway",
	},
	{
		Reason: "Discovery is not supported. The member does not start, and the error names the alternatives.",
		Tests: `TestClusterOf1UsingV3Discovery_1endpoint TestClusterOf1UsingV3Discovery_3endpoints
			TestClusterOf3UsingV3Discovery_1endpoint TestClusterOf3UsingV3Discovery_3endpoints
			TestTLSClusterOf5UsingV3Discovery_1endpoint TestTLSClusterOf5UsingV3Discovery_3endpoints`,
	},
	{
		Reason: "Peers cannot use Unix sockets. The member does not start.",
		Tests:  "TestEtcdUnixPeers TestClusterVersion",
	},
	{
		Reason: "Peer TLS requires --peer-trusted-ca-file, because otherwise every public CA could admit members. The member does not start.",
		Tests:  "TestEtcdTLSVersion",
	},
	{
		Reason: "Downgrade returns Unimplemented.",
		Tests:  "TestCurlV3MaintenanceDowngrade",
	},
	{
		Reason: "Snapshots have the storage version 3.6.0 instead of 3.7.0, with which etcd 3.6 would not start.",
		Tests:  "TestCtlV3SnapshotVersion",
	},
	{
		Reason: "The test requires the metrics of bbolt and the gRPC proxy. Package compare lists the absent ones, and checks that list.",
		Tests:  "TestNoMetricsMissing",
	},
	{
		Reason: "The tests expect the cluster and member IDs that etcd derives from the flags. Clients get these IDs from the member list.",
		Tests:  "TestCtlV3GetFormat TestRestoreCompactionRevBump",
	},
	{
		Reason: "The tests read or edit etcd's files in the data directory. These do not exist, so tools that need them fail.",
		Tests: `TestEtcdCorruptHash TestPeriodicCheckDetectsCorruption TestCompactHashCheckDetectCorruption
			TestCompactHashCheckDetectCorruptionWithFeatureGate TestCtlV3DefragOffline TestEtctlutlMigrate
			TestBreakConsistentIndexNewerThanSnapshot TestForceNewCluster_MemberCount
			TestForceNewCluster_BackendConsistentIndexAheadOfWAL`,
	},
	{
		Reason: "The tests overwrite one key until the store is full, which never happens because the history is compacted to fit. " +
			"A full store still serves reads and deletions, so it reports its alarm but does not fail /health (docs/getting-started/from-etcd.md). " +
			"Their other cases need etcd's failpoints, files or peer protocol.",
		Tests:    "TestHTTPHealthHandler TestHTTPLivezReadyzHandler",
		Subtests: "/(activated_no_space_alarm|network_partitioned|corrupt)",
		Timeout:  30 * time.Second,
	},
	{
		Reason: "The tests wait for log messages about etcd's internals. Holdfast ignores their flags with a warning.",
		Tests: `TestBootstrapDefragFlag TestSnapshotCatchupEntriesFlag TestEtcdDeprecatedFlags TestWarningApplyDuration
			TestV2DeprecationEnforceDefaultValue TestV2DeprecationNotYet TestCompactHashCheckDetectCorruptionInterrupt
			TestCompactHashCheckDetectCorruptionInterruptWithFeatureGate`,
		Timeout: 10 * time.Second,
	},
	{
		Reason:  "Holdfast also rejects these connections and flags, but its messages have a different wording.",
		Tests:   "TestConnectionRejectMessage TestEtcdPeerNameAuth TestEtcdListenMetricsURLsWithMissingClientTLSInfo",
		Timeout: 20 * time.Second,
	},

	{
		Reason: "The test blocks only the connections to one member's peer port. A link that this member dials carries messages in " +
			"both directions, so the member is inactive only until it has replaced a blocked link. " +
			"The result depends on whether the test polls at that moment.",
		Tests:  "TestPeerStreamReadTimeout",
		NotRun: true,
	},
	{
		Reason: "The result depends on whether a removed member, which the test never stops, has exited before the test ends.",
		Tests:  "TestReproduce20340",
		NotRun: true,
	},
	{
		Reason: "It needs a route to the Internet, and tests etcd's comparison of a peer's certificate with its source address. " +
			"Holdfast checks the address when it dials a member, and before it votes for one (docs/getting-started/from-etcd.md).",
		Tests:  "TestEtcdPeerLocalAddr",
		NotRun: true,
	},
	{
		Reason: "The tests pass whatever the server does.",
		Tests:  "TestCtlV3Version TestCtlV3CompletionBash TestUtlV3CompletionBash TestGrpcproxyAndListenCipherSuite TestGrpcproxyAndCommonName",
		NotRun: true,
	},
	{
		Reason: "The tests skip themselves without the failpoints in etcd's code.",
		Tests: `TestDefragNoSpace TestFailoverOnDefrag TestRecoverSnapshotBackend TestReproduce17780 TestReproduce19406
			TestIssue20271 TestSnapDBDirSyncErrorRecovery TestSnapDBReceiveCrashWindow TestLeaseRevoke_IgnoreOldLeader
			TestLeaseRevoke_ClientSwitchToOtherMember TestLeaseRevokeDuringRenew TestResumeCompactionOnTombstone`,
		NotRun: true,
	},
	{
		Reason: "The tests skip themselves without etcd's previous release, which can neither join Holdfast nor start on its data.",
		Tests: `TestDowngradeUpgradeClusterOf1 TestDowngradeUpgrade2InClusterOf3 TestDowngradeUpgradeClusterOf3
			TestDowngradeUpgradeClusterOf1WithSnapshot TestDowngradeUpgradeClusterOf3WithSnapshot
			TestDowngradeCancellationWithoutEnablingClusterOf1 TestDowngradeCancellationRightAfterEnablingClusterOf1
			TestDowngradeCancellationWithoutEnablingClusterOf3 TestDowngradeCancellationRightAfterEnablingClusterOf3
			TestDowngradeCancellationAfterDowngrading1InClusterOf3 TestDowngradeCancellationAfterDowngrading2InClusterOf3
			TestMixVersionsSnapshotByAddingMember TestMixVersionsSnapshotByMockingPartition TestReleaseUpgrade
			TestReleaseUpgradeWithRestart TestClusterUpgradeAfterPromotingMembers TestV2DeprecationSnapshotMatches
			TestV2DeprecationSnapshotRecover`,
		NotRun: true,
	},
}

func TestEtcdE2ESuite(t *testing.T) {
	etcd37.Suite{
		Package:    "e2e",
		Exceptions: exceptions,
		Serial:     regexp.MustCompile("WatchDelay|_Large$|ConcurrentOperation$"),
		RootFiles:  []string{"testdata/etcd.conf.yml.sample"},
		Timeout:    3 * time.Minute,
	}.Run(t)
}
