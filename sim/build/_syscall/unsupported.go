//go:build wasip1

package syscall

import errorspkg "errors"

// limitError is an error that Linux would not return.
type limitError string

func (e limitError) Error() string { return "not supported by the simulator: " + string(e) }

func (e limitError) Is(target error) bool { return target == errorspkg.ErrUnsupported }

// The functions below let packages compile that call them only on paths that a simulation does not take,
// such as a password prompt. Do not add a function for which packages have portable fallbacks, because they would lose them.

// Exec fails.
func Exec(string, []string, []string) error { return limitError("exec") }

// ForkExec fails.
func ForkExec(string, []string, *ProcAttr) (int, error) { return 0, limitError("subprocesses") }

// Setsid fails.
func Setsid() (int, error) { return 0, limitError("process groups") }

// Setpgid fails.
func Setpgid(int, int) error { return limitError("process groups") }

// Getpgid fails.
func Getpgid(int) (int, error) { return 0, limitError("process groups") }

// Setuid fails.
func Setuid(int) error { return limitError("users") }

// Setgid fails.
func Setgid(int) error { return limitError("users") }

// Setgroups fails.
func Setgroups([]int) error { return limitError("users") }

// Chroot fails.
func Chroot(string) error { return limitError("chroot") }

// Mkfifo fails.
func Mkfifo(string, uint32) error { return limitError("named pipes") }

// Dup3 fails.
func Dup3(int, int, int) error { return limitError("dup") }

// Setrlimit fails.
func Setrlimit(int, *Rlimit) error { return limitError("resource limits") }

// UnixRights panics, because it cannot return an error.
func UnixRights(...int) []byte { panic(limitError("Unix sockets")) }
