package limits

import (
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/kernel"
)

func TestHeapLimitAndQuotaFollowMemory(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	t.Setenv("GOMEMLIMIT", "")
	m := LimitHeap(Process{Memory: 400 << 20})
	require.EqualValues(t, 300<<20, debug.SetMemoryLimit(-1))
	require.EqualValues(t, 50<<20, m.DefaultQuota())
	require.EqualValues(t, 100<<20, m.MaxQuota())
	require.Less(t, LimitHeap(Process{Memory: unknown}), Memory(unknown), "the memory of the machine")
	require.EqualValues(t, kernel.DefaultQuotaBytes, Memory(unknown).DefaultQuota())
}
