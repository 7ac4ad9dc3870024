//go:build faults && unix

package daemoncmd

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/node"
	"holdfast/wal/faults"
)

// clockVariable is the environment variable that offsets the clock used when joining through the bootstrap API.
const clockVariable = "CLOCK_OFFSET"

// This file is only compiled into test builds with disk fault injection. They print a warning at startup because they
// must not be used with real data.
func init() {
	cmdline.ExtraVariables = []string{strings.TrimPrefix(faults.Environment, cmdline.EnvPrefix), clockVariable}
	if offset, err := time.ParseDuration(os.Getenv(cmdline.EnvPrefix + clockVariable)); err == nil {
		now = func() time.Time { return time.Now().Add(offset) }
	}
	inject := faults.FromEnvironment()
	if inject == nil {
		return
	}
	fmt.Fprintln(os.Stderr, "holdfast: disk fault injection is enabled: "+os.Getenv(faults.Environment))
	tuneReplica = func(c node.ReplicaConfig) node.ReplicaConfig {
		p := inject.Plan()
		c.SegmentBytes = cmp.Or(p.SegmentBytes, c.SegmentBytes)
		c.TrailingBytes = cmp.Or(p.TrailingBytes, c.TrailingBytes)
		c.SnapshotCheck = cmp.Or(time.Duration(p.SnapshotCheckMillis)*time.Millisecond, c.SnapshotCheck)
		c.SnapshotEntries = cmp.Or(p.SnapshotEntries, c.SnapshotEntries)
		return c
	}
}
