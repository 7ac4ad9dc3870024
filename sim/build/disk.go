package build

import "holdfast/sim/patch"

// syncEdits lets other goroutines run while os.File.Sync waits for the disk.
var syncEdits = []patch.Edit{stdAfter("internal/poll/fd_fsync_posix.go", "defer runtime.GiveWay(2)", "syscall.WaitForDisk()")}

// noSpace translates disk.NoSpace to ENOSPC in the guest, so that code that distinguishes a full disk from a failed
// disk behaves as in production.
var noSpace = []patch.Edit{{
	Module: patch.GOROOT, File: "syscall/tables_wasip1.go",
	Old: "	case EAGAIN:\n",
	New: "	case ERANGE:\n		return ENOSPC\n	case EAGAIN:\n",
}}
