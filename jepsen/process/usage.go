package process

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Usage is the resource usage of a process.
type Usage struct {
	CPU       time.Duration // total user and system time
	Resident  int64         // resident set size in bytes
	Anonymous int64         // resident bytes that are not file-backed
	Peak      int64         // peak resident set size in bytes
}

// UsageOf returns the resource usage of a process. It requires Linux.
func UsageOf(pid int) (Usage, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return Usage{}, fmt.Errorf("usage of process %d: %w", pid, err)
	}
	u, err := parseMemory(string(status))
	if err == nil {
		u.CPU, err = cpuTime(pid)
	}
	if err != nil {
		return Usage{}, fmt.Errorf("usage of process %d: %w", pid, err)
	}
	return u, nil
}

// parseMemory parses the memory fields of proc_pid_status(5).
func parseMemory(status string) (u Usage, err error) {
	for line := range strings.Lines(status) {
		name, rest, _ := strings.Cut(line, ":")
		into := map[string]*int64{"VmRSS": &u.Resident, "RssAnon": &u.Anonymous, "VmHWM": &u.Peak}[name]
		if into == nil {
			continue
		}
		kibibytes, known := strings.CutSuffix(strings.TrimSpace(rest), " kB")
		n, err := strconv.ParseUint(kibibytes, 10, 53)
		if err != nil || !known {
			return u, fmt.Errorf("status: %s: %q is not a size in kB", name, rest)
		}
		*into = int64(n) << 10
	}
	if u.Resident == 0 || u.Anonymous == 0 || u.Peak == 0 {
		return u, errors.New("status: VmRSS, RssAnon, or VmHWM is missing; the process has exited")
	}
	return u, nil
}

// Descriptors returns the number of open file descriptors of a process. It requires Linux.
func Descriptors(pid int) (int, error) {
	open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		return 0, fmt.Errorf("descriptors of process %d: %w", pid, err)
	}
	return len(open), nil
}

// Dialed reports whether the member's process has opened conn, an IPv4 connection that this process has accepted. It
// requires Linux.
func (m *Node) Dialed(conn net.Conn) bool {
	dir := fmt.Sprintf("/proc/%d/", m.PID())
	table, err := os.ReadFile(dir + "net/tcp")
	if err != nil {
		return false // the process has exited
	}
	from := fmt.Sprintf(":%04X", conn.RemoteAddr().(*net.TCPAddr).Port)
	to := fmt.Sprintf(":%04X", conn.LocalAddr().(*net.TCPAddr).Port)
	// The table lists the sockets of all processes; see proc_net(5).
	const local, remote, inode = 1, 2, 9
	for line := range strings.Lines(string(table)) {
		f := strings.Fields(line)
		if len(f) > inode && strings.HasSuffix(f[local], from) && strings.HasSuffix(f[remote], to) {
			return hasDescriptor(dir, "socket:["+f[inode]+"]")
		}
	}
	return false
}

// hasDescriptor reports whether the process with the given directory in /proc has file open.
func hasDescriptor(dir, file string) bool {
	open, _ := os.ReadDir(dir + "fd") // fails if the process has exited
	return slices.ContainsFunc(open, func(fd os.DirEntry) bool {
		target, err := os.Readlink(dir + "fd/" + fd.Name())
		return err == nil && target == file
	})
}

// RunsIn reports whether a process exists and its working directory is dir. It requires Linux.
func RunsIn(pid int, dir string) bool {
	at, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid))
	return err == nil && at == dir
}

// Usage returns the resource usage of the member's process.
func (m *Node) Usage() (Usage, error) {
	u, err := UsageOf(m.PID())
	if err != nil {
		return u, fmt.Errorf("%s: %w", m.Name, err)
	}
	return u, nil
}

// BytesWritten returns the number of bytes that the member's process has written to storage. Writes to a file system in
// memory do not count. It requires Linux.
func (m *Node) BytesWritten() (int64, error) {
	counters, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", m.PID()))
	if err != nil {
		return 0, fmt.Errorf("disk writes of %s: %w", m.Name, err)
	}
	_, value, _ := strings.Cut(string(counters), "\nwrite_bytes:")
	var written int64
	if _, err := fmt.Sscan(value, &written); err != nil {
		return 0, fmt.Errorf("disk writes of %s: parse write_bytes: %w", m.Name, err)
	}
	return written, nil
}

// ResetPeak resets Usage.Peak to the current resident set size.
func (m *Node) ResetPeak() error {
	// Writing 5 resets the peak resident set size; see proc_pid_clear_refs(5).
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", m.PID()), []byte("5"), 0); err != nil {
		return fmt.Errorf("memory of %s: %w", m.Name, err)
	}
	return nil
}
