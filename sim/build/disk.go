package build

import "holdfast/sim/patch"

// syncEdits patches fsync so that it does not block the guest's only thread. The calling goroutine gets the duration from
// the host, sleeps for that long, and then makes an instantaneous system call. A member with a hung disk therefore
// keeps responding, as in production.
var syncEdits = []patch.Edit{
	{
		Module: patch.GOROOT, File: "internal/poll/fd_fsync_posix.go",
		Old: `	defer runtime.GiveWay(2)
`,
		New: `	defer runtime.GiveWay(2)
	for hung := true; hung; {
		micros := syncMicros()
		hung = micros < 0
		time.Sleep(time.Duration(micros).Abs() * time.Microsecond)
	}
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

// noSpace translates disk.NoSpace to ENOSPC in the guest, so that code that distinguishes a full disk from a failed
// disk behaves as in production.
var noSpace = []patch.Edit{{
	Module: patch.GOROOT, File: "syscall/tables_wasip1.go",
	Old: "	case EAGAIN:\n",
	New: "	case ERANGE:\n		return ENOSPC\n	case EAGAIN:\n",
}}
