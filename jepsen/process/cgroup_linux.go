package process

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
)

// The mount points of the memory controller; see cgroups(7).
const (
	cgroupV1 = "/sys/fs/cgroup/memory"
	cgroupV2 = "/sys/fs/cgroup"
)

// Cgroup is a control group that limits memory, as a container does. The kernel kills a process that exceeds the limit.
type Cgroup struct {
	dir string
}

// NewCgroup creates a cgroup with a memory limit in bytes and without swap. It supports cgroup v1 and v2, and requires
// root privileges. The caller must call Remove.
func NewCgroup(limit int64) (*Cgroup, error) {
	mount := cgroupV2
	limitFile := "memory.max"
	swapFile := "memory.swap.max"
	if _, err := os.Stat(cgroupV1); err == nil {
		mount = cgroupV1
		limitFile = "memory.limit_in_bytes"
		swapFile = "memory.swappiness"
	}
	dir, err := os.MkdirTemp(mount, "holdfast-")
	if err != nil {
		return nil, fmt.Errorf("create a cgroup, which requires root privileges: %w", err)
	}
	g := &Cgroup{dir: dir}
	if err := g.set(limitFile, limit); err != nil {
		return nil, errors.Join(err, g.Remove())
	}
	// The file is missing if the kernel does not account for swap.
	if err := g.set(swapFile, 0); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, errors.Join(err, g.Remove())
	}
	return g, nil
}

func (g *Cgroup) set(name string, value int64) error {
	file, err := os.OpenFile(filepath.Join(g.dir, name), os.O_WRONLY, 0)
	if err != nil {
		return fmt.Errorf("configure the cgroup: %w", err)
	}
	_, err = file.WriteString(strconv.FormatInt(value, 10))
	return errors.Join(err, file.Close())
}

// Command returns a command line that enters the cgroup before it executes args, so that the program can read the limit
// at startup.
func (g *Cgroup) Command(args ...string) []string {
	procs := filepath.Join(g.dir, "cgroup.procs")
	return slices.Concat([]string{"/bin/sh", "-c", `echo $$ >"$0" && exec "$@"`, procs}, args)
}

// Confine returns a program that runs p in the cgroup.
func (g *Cgroup) Confine(p Program) Program {
	args := g.Command(append([]string{p.Path}, p.Lead...)...)
	p.Path = args[0]
	p.Lead = args[1:]
	return p
}

// Remove deletes the cgroup. Its processes must have exited.
func (g *Cgroup) Remove() error {
	if err := os.Remove(g.dir); err != nil {
		return fmt.Errorf("remove the cgroup: %w", err)
	}
	return nil
}
