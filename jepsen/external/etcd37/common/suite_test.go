//go:build linux

// Package common runs go.etcd.io/etcd/tests/v3/common, etcd's own tests that drive a cluster with etcdctl.
package common

import (
	"testing"
	"time"

	_ "go.etcd.io/gofail/runtime" // keeps "go mod tidy" from removing this dependency of the suite

	"holdfast/jepsen/external/etcd37"
)

var exceptions = []etcd37.Exception{
	{
		Reason: "A full store accepts deletions and has no free pages, so its alarm neither blocks writes nor needs to be disarmed.",
		Tests:  "TestAlarm TestAuthAlarm",
	},
	{
		Reason: "JSON Web Tokens that a client has signed are not supported, so the member does not start.",
		Tests:  "TestAuthJWTOnly",
	},
	{
		Reason: "The member list is public.",
		Tests:  "TestAuthMemberList",
	},
	{
		Reason: "While authentication is enabled, the root role is listed even if it was never added.",
		Tests:  "TestAuthRoleList",
	},
	{
		Reason:   noWaitForConnections,
		Tests:    "TestMemberAdd",
		Subtests: "/StrictReconfigCheck/NoWaitForQuorum/PeerTLS",
	},
	{
		Reason:   noWaitForConnections,
		Tests:    "TestMemberRemove",
		Subtests: "/StrictReconfigCheck/NoWaitForQuorum/",
	},
	{
		Reason: "It tests the client, by searching etcd's debug log.",
		Tests:  "TestAuthority",
		NotRun: true,
	},
	{
		Reason: "etcd has disabled these tests.",
		Tests: `TestDowngradeWithNoAuth TestDowngradeWithInvalidAuth TestDowngradeWithRootAuth TestDowngradeWithUserAuth
			TestMoveLeaderWithNoAuth TestMoveLeaderWithInvalidAuth TestMoveLeaderWithRootAuth TestMoveLeaderWithUserAuth
			TestSnapshotWithNoAuth TestSnapshotWithInvalidAuth TestSnapshotWithRootAuth TestSnapshotWithUserAuth`,
		NotRun: true,
	},
}

const noWaitForConnections = "etcd rejects membership changes until all members have been connected for 5 seconds. Holdfast does not wait."

func TestEtcdCommonSuite(t *testing.T) {
	etcd37.Suite{Package: "common", Exceptions: exceptions, Timeout: 15 * time.Minute}.Run(t)
}
