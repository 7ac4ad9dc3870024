package limits

import (
	"math"
	"os"
	"path/filepath"
	"runtime/debug"

	"holdfast/internal/diskspace"
	"holdfast/node"

	"github.com/shirou/gopsutil/v4/mem"
)

// Machine holds the resources that a process may use. A field is math.MaxUint64 if there is no limit, or if it cannot be
// read.
type Machine struct {
	Files  uint64 // open files
	Memory uint64 // bytes; see [ReadMemory]
	Heap   uint64 // the value of GOMEMLIMIT, in bytes
	Disk   uint64 // the size of the file system that holds the log, in bytes
}

const unknown = math.MaxUint64

// ReadMachine returns the resources of this process. The data directory need not exist yet.
func ReadMachine(dataDir string) Machine {
	m := Machine{Files: rlimitFiles(), Memory: ReadMemory(), Heap: unknown, Disk: diskSize(node.RaftDir(dataDir))}
	if os.Getenv("GOMEMLIMIT") != "" {
		m.Heap = uint64(debug.SetMemoryLimit(-1)) // a negative value only reads the limit
	}
	return m
}

// ReadMemory returns the minimum of the host's memory, the cgroup's limit and what the ulimits leave, in bytes.
func ReadMemory() uint64 {
	memory := min(cgroupMemory(os.DirFS("/")), rlimitMemory())
	if host, err := mem.VirtualMemory(); err == nil && host.Total > 0 {
		memory = min(memory, host.Total)
	}
	return memory
}

// diskSize returns the size of the file system on which dir is, or would be created. The free space is not used, because
// a limit would then depend on the moment at which the member started.
func diskSize(dir string) uint64 {
	for {
		space, err := diskspace.Read(dir)
		if err == nil && space.Size > 0 {
			return space.Size
		}
		parent := filepath.Dir(dir)
		if !os.IsNotExist(err) || parent == dir {
			return unknown
		}
		dir = parent
	}
}
