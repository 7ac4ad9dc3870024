package diskspace

// Space describes a file system, in bytes. It is zero for a file system that reports no size, such as /proc.
type Space struct {
	Size uint64
	// Free excludes the blocks that are reserved for the superuser.
	Free uint64
}
