package limits

import (
	"io/fs"
	"path"
	"strconv"
	"strings"
)

// noLimit is the threshold for treating a limit as unset. cgroup v1 reports a larger value if there is no limit.
const noLimit = 1 << 60

// cgroupMemory returns the lowest memory limit of the process's cgroup and its ancestors. It supports cgroup v1 and v2;
// see cgroups(7).
func cgroupMemory(root fs.FS) uint64 {
	lowest := uint64(unknown)
	list, err := fs.ReadFile(root, "proc/self/cgroup")
	if err != nil {
		return lowest
	}
	for line := range strings.Lines(string(list)) {
		// Each line has the form ID:CONTROLLERS:PATH.
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) != 3 {
			continue
		}
		controller, group := fields[1], fields[2]
		mount, file := "sys/fs/cgroup", "memory.max" // cgroup v2, which names no controller
		if controller == "memory" {
			mount, file = "sys/fs/cgroup/memory", "memory.limit_in_bytes"
		} else if controller != "" {
			continue
		}
		lowest = min(lowest, lowestLimit(root, mount, group, file))
	}
	return lowest
}

// lowestLimit returns the lowest value of a limit file in group and its ancestors, in the hierarchy at mount.
//
// Missing files are skipped: in a container, group may be relative to the host's hierarchy, while the mount is rooted
// at the container's cgroup.
func lowestLimit(root fs.FS, mount, group, file string) uint64 {
	lowest := uint64(unknown)
	for dir := path.Join("/", group); ; dir = path.Dir(dir) {
		text, err := fs.ReadFile(root, path.Join(mount, dir, file))
		limit, parseErr := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
		if err == nil && parseErr == nil && limit < noLimit {
			lowest = min(lowest, limit)
		}
		if dir == "/" {
			return lowest
		}
	}
}
