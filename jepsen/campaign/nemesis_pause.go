//go:build linux

package campaign

import (
	"context"
	"errors"
	"syscall"

	"holdfast/jepsen/process"
)

// pause suspends some nodes, as if their hosts were frozen.
func pause(ctx context.Context, in *injection) error {
	victims, err := in.claim(ctx, in.nodes, in.victimCount())
	if err != nil {
		return err
	}
	send := func(signal syscall.Signal) error {
		return each(victims, func(n *node) error {
			p := n.process.Load()
			if pid := p.PID(); pid != 0 { // 0 would signal the runner's process group
				return syscall.Kill(pid, signal)
			}
			return p.Unexpected()
		})
	}
	in.describe("SIGSTOP to %v", names(victims))
	err = send(syscall.SIGSTOP)
	process.Sleep(ctx, in.duration())
	return errors.Join(err, send(syscall.SIGCONT))
}
