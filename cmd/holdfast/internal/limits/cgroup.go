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
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) != 3 {
			continue
		}
		mount, file := "sys/fs/cgroup", "memory.max"
		if fields[1] == "memory" {
			mount, file = "sys/fs/cgroup/memory", "memory.limit_in_bytes"
		} else if fields[1] != "" {
			continue
		}
		// In a container, the path may be relative to the host's hierarchy, while the mount is rooted at the
		// container's cgroup.
		for group := path.Join("/", fields[2]); ; group = path.Dir(group) {
			text, err := fs.ReadFile(root, path.Join(mount, group, file))
			limit, parseErr := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
			if err == nil && parseErr == nil && limit < noLimit {
				lowest = min(lowest, limit)
			}
			if group == "/" {
				break
			}
		}
	}
	return lowest
}
