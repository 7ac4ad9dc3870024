//go:build wasip1

package main

import (
	"fmt"
	"os"

	"holdfast/internal/invariant"
	"holdfast/sim/internal/note"
	"holdfast/sim/operator"
	"holdfast/transport"
)

func main() {
	invariant.Enable()
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	const roles = "member, node, recover, restore, split-brain, first-start, total-loss, location, client, operator, or monitor"
	if len(args) == 0 {
		return fmt.Errorf("guest: missing role; expected %s", roles)
	}
	switch args[0] {
	case "member":
		return member(args[1:])
	case "node":
		return gossipNode(args[1:])
	case "recover":
		return recoverCopy(args[1:])
	case "restore":
		return restoreCluster(args[1:])
	case "split-brain":
		return splitBrain(args[1:])
	case "first-start":
		return firstStart(args[1:])
	case "total-loss":
		return totalLoss(args[1:])
	case "location":
		return serveLocation()
	case "client":
		return clients(args[1:])
	case "operator":
		task, err := operator.ParseArgs(args[1:])
		if err != nil {
			return err
		}
		return operator.Run(transport.TCP(), task, func(did operator.Report) { note.Send(note.Operator, did.String()) })
	case "monitor":
		operator.Monitor(transport.TCP(), args[1:], func(s operator.Sample) { sendJSON(note.Sample, s) })
		return nil
	}
	return fmt.Errorf("guest: unknown role %q; expected %s", args[0], roles)
}
