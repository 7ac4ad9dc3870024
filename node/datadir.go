package node

import (
	"context"
	"io"

	"holdfast/kernel"
	"holdfast/node/internal/cluster"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/replica"
	"holdfast/transport"
)

// Errors about a data directory, which are returned wrapped with advice for the operator.
var (
	// ErrNotDataDirectory means that the data directory contains the data of another member or program.
	ErrNotDataDirectory = datadir.ErrNotDataDirectory
	// ErrInUse means that another process has locked the data directory.
	ErrInUse = datadir.ErrInUse
	// ErrDamaged means that member/id is unreadable, or that either member/id or the log is missing.
	ErrDamaged = datadir.ErrDamaged
	// ErrHasData is returned by a [RestoredMember] for a data directory that a node has already used.
	ErrHasData = datadir.ErrHasData
	// ErrRestoreMismatch means that a member was restored with a member list that its flags contradict.
	ErrRestoreMismatch = cluster.ErrRestoreMismatch
	// ErrNoData means that the directory contains no cluster data.
	ErrNoData = cluster.ErrNoData
	// ErrRecovering means that a recovery of the data directory was interrupted.
	ErrRecovering = cluster.ErrRecovering
	// ErrAlone means that the member needs no recovery, because it is the only voter.
	ErrAlone = cluster.ErrAlone
	// ErrMajority means that a recovery was refused, because the cluster may still have a quorum.
	ErrMajority = cluster.ErrMajority
)

// TLSDir is the subdirectory of a data directory that holds the certificate that a node has generated for itself.
const TLSDir = datadir.TLSDir

// CheckDataDir runs the startup checks on a data directory without modifying it. inUse reports whether a running node
// has locked the directory, which is not an error.
func CheckDataDir(dir string) (inUse bool, err error) { return datadir.Check(dir) }

// CheckStart returns the warnings and the error that [Node.Start] would report for a static member or server before it
// queries its peers or opens its log. It changes nothing.
func CheckStart(cfg ClusterConfig) (warnings []string, err error) { return cluster.CheckStart(cfg) }

// CheckName returns an error if name is not valid for a new node. The error does not repeat the name.
func CheckName(name string) error { return cluster.CheckName(name) }

// HasMember reports whether dir contains the data of a member that has run before or was restored.
func HasMember(dir string) bool { return datadir.HasMember(dir) }

// OwnerFile returns the path of the file in dir with which an operator proves access to it. See package node/auth.
func OwnerFile(dir string) string { return datadir.OwnerFile(dir) }

// RaftDir returns the directory that holds the log and the snapshots of the member in dir. It may be outside dir.
func RaftDir(dir string) string { return datadir.RaftPath(dir) }

// ReadDataDir returns the state that is stored in the data directory of a stopped member. Like a start of the member,
// it repairs a torn write at the end of the log. It does not lock the directory.
func ReadDataDir(dir string) (*kernel.State, error) {
	stopped, err := replica.OpenStopped(RaftDir(dir), io.Discard)
	if err != nil {
		return nil, err
	}
	return stopped.State, stopped.Close()
}

// RestoredMember describes one member of a cluster that starts from a snapshot. Its Create method creates that member.
type RestoredMember = cluster.RestoredMember

// HasEtcdData reports whether dir contains the data of an etcd member, or a snapshot that etcdutl has restored.
func HasEtcdData(dir string) bool { return datadir.HasEtcdData(dir) }

// Recovery creates a single-member cluster from the data directory of a stopped member, after the cluster has
// permanently lost its quorum. Nothing is changed until its Run method is called.
type Recovery = cluster.Recovery

// OpenRecovery reads the data directory of a stopped member. The caller must close the result. It fails with
// ErrMajority if a quorum is still reachable, because a recovery would then create a second cluster. Log repairs are
// reported to log.
func OpenRecovery(ctx context.Context, dir string, network transport.Network, log io.Writer) (*Recovery, error) {
	return cluster.OpenRecovery(ctx, dir, network, log)
}

// OpenSalvage is like [OpenRecovery], but also accepts a member whose log, vote or snapshots are damaged. The recovery
// then keeps everything before the damage, and its Damage field describes the loss. In that case, OpenSalvage fails with
// ErrMajority if any other member is running.
func OpenSalvage(ctx context.Context, dir string, network transport.Network, log io.Writer) (*Recovery, error) {
	return cluster.OpenSalvage(ctx, dir, network, log)
}

// SetAside moves the data of a stopped member to a subdirectory of dir, and returns that subdirectory, or "" if dir holds no
// member. The node can then join a recovered cluster, and [OpenRecovery] still finds the data. The error may wrap ErrInUse or
// ErrDamaged.
func SetAside(dir string) (string, error) { return datadir.SetAsideStopped(dir) }
