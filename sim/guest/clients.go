//go:build wasip1

package main

import (
	"fmt"
	"net"
	"slices"

	"holdfast/sim/client"
	"holdfast/sim/internal/note"
	"holdfast/transport"
)

// clients runs the workloads and the read-back.
func clients(args []string) error {
	cfg, err := client.ParseArgs(args)
	if err != nil {
		return err
	}
	signals, err := net.Listen("tcp", fmt.Sprint("0.0.0.0:", note.SignalPort))
	if err != nil {
		return err
	}
	aim := make(chan string)
	cfg.Aim = aim
	done := make(chan error, 2)
	go func() { done <- relayEndpoints(signals, cfg.Endpoints, aim) }()
	host := client.Host{History: note.Writer(note.History), Await: note.AwaitInstruction, Expirations: note.Writer(note.Expirations)}
	go func() { done <- client.Run(transport.TCP(), cfg, host) }()
	return <-done
}

// relayEndpoints reads endpoints from the host after each signal, and passes each known one to a pausing client, if there is
// one. It returns only on error.
func relayEndpoints(signals net.Listener, known []string, aim chan<- string) error {
	for {
		signal, err := signals.Accept()
		if err != nil {
			return fmt.Errorf("wait for a signal: %w", err)
		}
		_ = signal.Close() // the connection itself is the signal
		endpoints, err := note.ReadWords()
		if err != nil {
			return err
		}
		for _, endpoint := range endpoints {
			if !slices.Contains(known, endpoint) {
				continue
			}
			select {
			case aim <- endpoint:
			default:
			}
		}
	}
}
