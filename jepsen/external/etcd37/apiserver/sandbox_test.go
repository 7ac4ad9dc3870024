//go:build linux

package apiserver

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// inSandbox protects the host from "kubeadm reset", which stops services and deletes system directories. It runs the
// test again in new namespaces, and returns false. In that second run, it makes all file systems read-only, mounts
// empty ones where kubeadm writes, and returns true.
func inSandbox(t *testing.T) bool {
	const variable = "HOLDFAST_TEST_SANDBOX"
	if os.Getenv(variable) == "" || os.Getpid() != 1 {
		test := exec.CommandContext(t.Context(), os.Args[0], append(os.Args[1:], "-test.run=^"+t.Name()+"$")...)
		test.Env = append(os.Environ(), variable+"=1")
		test.SysProcAttr = &syscall.SysProcAttr{
			Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS | syscall.CLONE_NEWNET | syscall.CLONE_NEWPID,
			UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
			GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
		}
		t.Log(run(t, test))
		return false
	}
	require.NoError(t, os.Unsetenv(variable))
	readOnly := &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY, Propagation: unix.MS_PRIVATE}
	require.NoError(t, unix.MountSetattr(unix.AT_FDCWD, "/", unix.AT_RECURSIVE, readOnly))
	for _, dir := range []string{"/etc", "/run", "/var/lib"} {
		require.NoError(t, unix.Mount("tmpfs", dir, "tmpfs", 0, ""))
	}
	for _, name := range []string{"HOME", "TMPDIR", "GOTMPDIR"} {
		t.Setenv(name, "/run")
	}
	run(t, exec.Command("ip", "link", "set", "lo", "up"))
	run(t, exec.Command("ip", "route", "add", "default", "dev", "lo")) // kubeadm looks for a default route
	return true
}
