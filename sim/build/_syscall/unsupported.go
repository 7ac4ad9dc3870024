//go:build wasip1

package syscall

import errorspkg "errors"

// limitError is an error that Linux would not return.
type limitError string

func (e limitError) Error() string { return "not supported by the simulator: " + string(e) }

func (e limitError) Is(target error) bool { return target == errorspkg.ErrUnsupported }

// These functions always fail. They let packages compile that call them only on paths that a simulation does not take, such
// as a password prompt. Do not add a function for which packages have portable fallbacks, because they would lose them.

func Exec(string, []string, []string) error             { return limitError("exec") }
func ForkExec(string, []string, *ProcAttr) (int, error) { return 0, limitError("subprocesses") }
func Setsid() (int, error)                              { return 0, limitError("process groups") }
func Setpgid(int, int) error                            { return limitError("process groups") }
func Getpgid(int) (int, error)                          { return 0, limitError("process groups") }
func Setuid(int) error                                  { return limitError("users") }
func Setgid(int) error                                  { return limitError("users") }
func Setgroups([]int) error                             { return limitError("users") }
func Chroot(string) error                               { return limitError("chroot") }
func Mkfifo(string, uint32) error                       { return limitError("named pipes") }
func Dup3(int, int, int) error                          { return limitError("dup") }
func Setrlimit(int, *Rlimit) error                      { return limitError("resource limits") }
func UnixRights(...int) []byte                          { panic(limitError("Unix sockets")) }
