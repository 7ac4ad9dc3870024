package health

import (
	"fmt"

	"holdfast/internal/sizing"
	"holdfast/kernel"

	"github.com/dustin/go-humanize"
)

// CheckRestore is like [kernel.Usage.CheckRestore] for the whole size of the restored data. If memory is short, the cause
// includes how much is needed, and the alternatives.
func CheckRestore(usage kernel.Usage, bytes int64) *kernel.Error {
	failure := usage.CheckRestore(bytes)
	if failure == nil || failure.Code != kernel.CodeRestoreTooLarge {
		return failure
	}
	failure.Cause = fmt.Sprintf(
		"the store (%s) and the restored data (%s) do not fit in memory together: "+
			"give each member %s of memory, delete %s of keys first, or restore into a new cluster",
		humanize.IBytes(uint64(usage.Size)), humanize.IBytes(uint64(bytes)),
		humanize.IBytes(sizing.MemoryFor(uint64(usage.Size+bytes))),
		humanize.IBytes(uint64(usage.Size+bytes-max(usage.Memory, usage.Quota))))
	return failure
}
