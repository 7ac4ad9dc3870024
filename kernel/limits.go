package kernel

// Limits of what an entry or a snapshot may contain. They are checked when a command is
// encoded, so that the client gets an error. They are checked again when it is decoded, so that
// a damaged or hostile entry cannot make a member panic or allocate without bound.
const (
	// MaxPathBytes is the longest canonical path ("/a/b"), in bytes.
	MaxPathBytes = 16 << 10
	// MaxDepth is the highest number of names in a path.
	MaxDepth = 512
	// The paths of the directories that one command creates implicitly may total parentBytes plus parentFactor times
	// the length of its own path. Each directory stores its full path, so without a limit a short request could occupy megabytes.
	parentBytes  = 8 << 10
	parentFactor = 4
	// MaxValueBytes is the longest value, and the longest value to compare with, in bytes.
	MaxValueBytes = 1 << 20
	// MaxTTLSeconds is the longest time to live: 100 years. It keeps deadlines within int64
	// nanoseconds; see maxDeadline.
	MaxTTLSeconds = 100 * 365 * 24 * 3600
	// MaxCommandBytes is the length of the longest encoded command, a compare-and-swap with two
	// values.
	MaxCommandBytes = MaxPathBytes + 2*MaxValueBytes + 256
	// MaxCommandsPerEntry is the highest number of commands in one entry.
	MaxCommandsPerEntry = 4096
	// MaxBatchEntryBytes is the length of the longest encoded entry. Package replica keeps its
	// batches shorter. Packages wal and raftrpc have limits of their own for an entry, which are
	// higher.
	MaxBatchEntryBytes = 4 << 20
	// MaxExpirePerCommand is the highest number of nodes that one expire command removes. An
	// expired directory counts as one, whatever it contains.
	MaxExpirePerCommand = 1000
	// DefaultHistoryEvents is the default capacity of the event history, as in etcd.
	DefaultHistoryEvents = 1000
	// MinHistoryEvents and MaxHistoryEvents are the bounds of that capacity.
	MinHistoryEvents = 1
	MaxHistoryEvents = 1 << 20
	// MaxMembers is the highest number of members.
	MaxMembers = 64
	// MaxRemovedMembers is how many ids of removed members are remembered.
	MaxRemovedMembers = 1024
	// MaxNameBytes limits a member's name, a secret's name, the cluster version, and the name and value of a setting or label, in
	// bytes each.
	MaxNameBytes = 256
	// MaxSecrets is the highest number of secrets. MaxSecretBytes is the length of the longest one when
	// it is encrypted: 64 KiB, and what the encryption adds.
	MaxSecrets     = 256
	MaxSecretBytes = 64<<10 + 128
	// MaxAccessBytes is the length of all users and roles together, when they are encoded: some thousand
	// users.
	MaxAccessBytes = 256 << 10
	// MaxLabels is the highest number of labels of the cluster and all members together.
	MaxLabels = 512
	// maxRestoreStepBytes is the maximum length of the text of a RestoreStep, and MaxRestoreJobBytes that of a
	// whole RestoreJob.
	maxRestoreStepBytes = 1 << 20
	MaxRestoreJobBytes  = 2 * maxRestoreStepBytes
	// MaxURLs and MaxURLBytes bound each list of URLs of a member.
	MaxURLs     = 16
	MaxURLBytes = 1024
)
