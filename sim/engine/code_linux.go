package engine

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// moveCodeToLargePages asks the kernel to back the compiled modules with huge pages. A server's machine code has more than
// 100 MB, which small pages cannot cover in the TLB. wazero does not expose the addresses, but nothing else is both anonymous
// and executable. Errors are ignored, because they only cost speed.
func moveCodeToLargePages() {
	regions, _ := os.ReadFile("/proc/self/maps")
	for region := range strings.Lines(string(regions)) {
		var from, to uintptr
		if _, err := fmt.Sscanf(region, "%x-%x r-xp", &from, &to); err == nil && len(strings.Fields(region)) == 5 {
			_, _, _ = unix.Syscall(unix.SYS_MADVISE, from, to-from, unix.MADV_COLLAPSE)
		}
	}
}
