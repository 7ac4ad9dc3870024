package build

import (
	_ "embed" // for the files in _syscall

	"holdfast/sim/patch"
)

// The files in _syscall become part of the standard syscall package. The underscore hides them from the go command.
var (
	//go:embed _syscall/calls.go
	syscallCalls string
	//go:embed _syscall/lock.go
	syscallLock string
	//go:embed _syscall/mmap.go
	syscallMmap string
	//go:embed _syscall/unsupported.go
	syscallUnsupported string
)

const (
	wasiFiles = "syscall/fs_wasip1.go"
	wasiCalls = "syscall/syscall_wasip1.go"
)

// linux adds what servers expect from Linux: file locks, mappings, pages of 4 KiB, and a host name.
var linux = []patch.Edit{
	stdFile("syscall/sim_calls.go", syscallCalls),
	stdFile("syscall/sim_lock.go", syscallLock),
	stdFile("syscall/sim_mmap.go", syscallMmap),
	stdFile("syscall/sim_unsupported.go", syscallUnsupported),
	stdFile("runtime/sim_exports.go", `package runtime

import "unsafe"

// Sleep is time.Sleep, for packages that cannot import it.
func Sleep(ns int64) { timeSleep(ns) }

// Fatal terminates the process in a way that cannot be recovered.
func Fatal(message string) { fatal(message) }

// AllocateOutsideHeap returns zeroed memory that is never freed, or nil.
func AllocateOutsideHeap(n int) []byte {
	if n < 1<<31 {
		if p := sysAllocOS(uintptr(n), "mapping"); p != nil {
			return unsafe.Slice((*byte)(p), n)
		}
	}
	return nil
}
`),

	stdPrologue(wasiFiles, "func Close(fd int) error", "unlockFile(fd)"),
	stdAfter(wasiFiles, "fd_write(int32(fd), makeIOVec(b), 1, &nwritten)", "fileChanged(fd, b[:nwritten], -1)"),
	stdAfter(wasiFiles, "fd_pwrite(int32(fd), makeIOVec(b), 1, filesize(offset), &nwritten)", "fileChanged(fd, b[:nwritten], offset)"),
	stdAfter(wasiFiles, "fd_filestat_set_size(int32(fd), filesize(length))", "fileChanged(fd, nil, 0)"),
	{
		Module: patch.GOROOT, File: wasiFiles,
		Old: "return int(fd), errnoErr(errno)",
		New: "if errno == 0 && openmode&O_TRUNC != 0 { fileChanged(int(fd), nil, 0) }; return int(fd), errnoErr(errno)",
	},
	stdPrologue(wasiCalls, "func Syscall(trap, a1, a2, a3 uintptr) (r1, r2 uintptr, err Errno)", "return 0, 0, simSyscall(trap, a1, a2, a3)"),
	stdPrologue(wasiCalls, "func Syscall6(trap, a1, a2, a3, a4, a5, a6 uintptr) (r1, r2 uintptr, err Errno)", "return Syscall(trap, a1, a2, a3)"),
	stdPrologue(wasiCalls, "(pid int, handle uintptr, err error)", `return 0, 0, limitError("subprocesses")`),
	stdPrologue("os/exec/exec.go", "func (c *Cmd) Start() error", "if _, _, err := syscall.StartProcess(c.Path, c.Args, nil); err != nil { return err }"),
	stdPrologue("syscall/net_wasip1.go", "func SetsockoptInt(fd, level, opt int, value int) error", "return simSetsockopt(level, opt)"),
	{Module: patch.GOROOT, File: wasiCalls, Old: "type SysProcAttr struct {", New: "type SysProcAttr struct { Setsid, Setpgid bool; Pgid int; Pdeathsig Signal"},
	stdPrologue(wasiCalls, "func Getrlimit(which int, lim *Rlimit) error", `return limitError("resource limits")`),
	{Module: patch.GOROOT, File: "runtime/runtime.go", Old: "return int(physPageSize)", New: "return 4096"},
	stdPrologue("os/sys_bsd.go", "func hostname() (name string, err error)", "return runtime_args()[0], nil"),
}

// stdAfter inserts a statement after another in the standard library.
func stdAfter(file, text, statement string) patch.Edit {
	return patch.Edit{Module: patch.GOROOT, File: file, Old: text, New: text + "; " + statement}
}
