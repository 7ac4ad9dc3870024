//go:build linux

package campaign

import (
	"context"
	"strings"
	"syscall"

	"holdfast/wal/faults"
)

// diskFault restarts a member on a disk that soon fills up, fails or hangs, and later on a working disk. If the member
// exits, it must report the error.
func diskFault(ctx context.Context, in *injection) error {
	victims, err := in.claim(ctx, in.restartable(in.members()), 1)
	if err != nil {
		return err
	}
	n := victims[0]
	rule := faults.Rule{
		Op: []string{"append", "sync"}[in.rng.IntN(2)], Path: "member/log/0*", Nth: 1 + in.rng.IntN(30), Onward: true,
		Do: []faults.Action{faults.NoSpace, faults.IOError, faults.Hang}[in.rng.IntN(3)],
	}
	in.describe("%s at %s %d of %s's log", rule.Do, rule.Op, rule.Nth, n.Name)
	if err := n.kill(); err != nil {
		return err
	}
	if err := in.launch(n, faultPlan(n, rule)); err != nil {
		return err
	}
	if code, _, exited := n.awaitExit(ctx, armedTimeout); exited {
		cause := map[faults.Action]error{faults.NoSpace: syscall.ENOSPC, faults.IOError: syscall.EIO}[rule.Do]
		if code <= 0 || cause == nil || !strings.Contains(n.LogTail(), cause.Error()) {
			return n.Unexpected()
		}
	}
	if err := n.ensureDown(); err != nil {
		return err
	}
	return in.start(ctx, n)
}
