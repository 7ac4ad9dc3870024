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
	return in.suspend(victims, func() error {
		process.Sleep(ctx, in.duration())
		return nil
	})
}

// suspend suspends the victims, which must be claimed, while it calls during.
func (in *injection) suspend(victims []*node, during func() error) error {
	in.describe("SIGSTOP to %v", names(victims))
	return freeze(victims, during)
}

// freeze stops the victims with SIGSTOP while it calls during.
func freeze(victims []*node, during func() error) error {
	send := func(signal syscall.Signal) error {
		return each(victims, func(n *node) error {
			if pid := n.PID(); pid != 0 { // 0 would signal the runner's process group
				return syscall.Kill(pid, signal)
			}
			return n.Unexpected()
		})
	}
	return errors.Join(send(syscall.SIGSTOP), during(), send(syscall.SIGCONT))
}
