package build

import "holdfast/sim/patch"

// syncing lets other goroutines run during an fsync. A system call stops the only thread of a guest. So the goroutine asks
// how long its fsync lasts, sleeps for that time, and then makes the call, which takes no more time. A member whose disk
// hangs goes on to answer, as in production.
var syncing = []patch.Edit{
	{
		Module: patch.GOROOT, File: "internal/poll/fd_fsync_posix.go",
		Old: `	defer runtime.GiveWay(2)
`,
		New: `	defer runtime.GiveWay(2)
	time.Sleep(time.Duration(syncMicros()) * time.Microsecond)
`,
	},
	{
		Module: patch.GOROOT, File: "internal/poll/fd_fsync_posix.go",
		Old: `	"syscall"
)
`,
		New: `	"syscall"
	"time"
)

//go:wasmimport sim sync_micros
func syncMicros() int32
`,
	},
}

// noSpace makes a guest see disk.NoSpace as ENOSPC, so that code which tells a full disk from a broken one runs as in production.
var noSpace = []patch.Edit{{
	Module: patch.GOROOT, File: "syscall/tables_wasip1.go",
	Old: "	case EAGAIN:\n",
	New: "	case ERANGE:\n		return ENOSPC\n	case EAGAIN:\n",
}}
