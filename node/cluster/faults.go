//go:build faults && unix

package cluster

import "holdfast/wal/faults"

// This file is only in builds that inject disk faults for tests.
func init() {
	if inject := faults.FromEnvironment(); inject != nil {
		diskOp = inject.Do
	}
}
