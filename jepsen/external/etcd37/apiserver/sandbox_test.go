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

// userNamespace returns the attributes for inSandbox of a test that needs no root privileges.
func userNamespace() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
}

// inSandbox protects the host from a kubelet, and from "kubeadm reset", which stops services and deletes system directories. It
// runs the test again in new namespaces, with further attributes from attr, and returns false. In that second run, it makes all
// file systems read-only, mounts empty ones where these programs write, and returns true.
func inSandbox(t *testing.T, attr *syscall.SysProcAttr) bool {
	const variable = "HOLDFAST_TEST_SANDBOX"
	if os.Getenv(variable) == "" || os.Getpid() != 1 {
		test := exec.CommandContext(t.Context(), os.Args[0], append(os.Args[1:], "-test.run=^"+t.Name()+"$")...)
		test.Env = append(os.Environ(), variable+"=1")
		test.SysProcAttr = attr
		attr.Cloneflags |= syscall.CLONE_NEWNS | syscall.CLONE_NEWNET | syscall.CLONE_NEWPID
		attr.Pdeathsig = syscall.SIGKILL // the end of PID 1 ends all processes in the sandbox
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
