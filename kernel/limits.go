package kernel

import (
	"holdfast/kernel/internal/wire"
	"holdfast/kernel/mvcc"
)

// Limits on entries and snapshots. They are checked when a command is encoded, so that the client gets an error, and
// again when it is decoded, so that a corrupt or malicious entry cannot cause a panic or an unbounded allocation.
const (
	// The paths of the directories that one command creates implicitly may total parentBytes plus parentFactor times
	// the length of its own path. Each directory stores its full path, so without a limit a short request could occupy
	// megabytes.
	parentBytes  = 8 << 10
	parentFactor = 4
	// maxCauseValueBytes limits the part of a stored value that the error of a failed comparison quotes.
	maxCauseValueBytes = 32 << 10
	// MaxCommandBytes is the maximum size of an encoded command, which is reached by a v3 transaction. The margin is
	// for the caller's roles, and for operations whose encoding is a few bytes longer than in the request.
	MaxCommandBytes = mvcc.MaxRequestBytes + 2<<20
	// MaxCommandsPerEntry is the maximum number of commands in a batch.
	MaxCommandsPerEntry = 4096
	// MaxBatchEntryBytes is the maximum size of an encoded entry. Package replica stays below it, and the limits of
	// packages wal and raftrpc are higher.
	MaxBatchEntryBytes = 14 << 20
	// MaxExpirePerCommand bounds the nodes that one Expire command removes, and the leases that expire in one entry. A
	// directory or a lease counts once, whatever it contains.
	MaxExpirePerCommand = 1000
	// MaxRenewals is the maximum number of leases in a RenewLeases command.
	MaxRenewals = 256
	// DefaultHistoryEvents is the default capacity of the event history, as in etcd.
	DefaultHistoryEvents = 1000
	// MinHistoryEvents and MaxHistoryEvents are the bounds of that capacity.
	MinHistoryEvents = 1
	MaxHistoryEvents = 1 << 20
	// MaxMembers is the maximum number of members, including learners.
	MaxMembers = 64
	// MaxRemovedMembers is the number of removed member IDs that are retained to prevent their reuse.
	MaxRemovedMembers = 1024
	// MaxNameBytes limits names, IDs and other short strings, such as the cluster version and label values.
	MaxNameBytes = wire.MaxNameBytes
	// MaxSecrets is the maximum number of secrets. MaxSecretBytes limits a ciphertext: 64 KiB plus the encryption
	// overhead.
	MaxSecrets     = 256
	MaxSecretBytes = 64<<10 + 128
	// MaxLabels limits the total number of cluster and member labels.
	MaxLabels = 512
	// maxRestoreStepBytes limits the text of one RestoreStep. MaxRestoreJobBytes limits the total text of a RestoreJob.
	maxRestoreStepBytes = 1 << 20
	MaxRestoreJobBytes  = 2 * maxRestoreStepBytes
	// MaxURLs and MaxURLBytes bound each list of URLs of a member.
	MaxURLs     = 16
	MaxURLBytes = 1024
)
