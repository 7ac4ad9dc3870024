package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/etcdv2"
	"holdfast/jepsen/suite"
	"holdfast/transport"
)

// The first words of the host's instructions. The other words are endpoints.
const (
	Expire   = "expire"    // run suite.AwaitExpirations
	ReadBack = "read-back" // run etcdv2.RunStalledReaders, read back all keys, and exit
)

// The process numbers that follow those of the workloads, as offsets from Config.Clients.
const (
	stalledProcess    = 1 // and the next two
	expirationProcess = 4
	// UnusedProcess is the first offset that no client uses.
	UnusedProcess = 5
)

// Host connects the clients to the simulator.
type Host struct {
	// History receives one JSON line per operation, including failed operations.
	History io.Writer
	// Await returns the words of the next instruction.
	Await func() ([]string, error)
	// Expirations receives the result of each Expire instruction as JSON.
	Expirations io.Writer
}

// Run runs all workloads until cfg.End, and then follows the host's instructions. An error means that the history is
// incomplete.
func Run(network transport.Network, cfg Config, host Host) error {
	if cfg.Clients() < 1 {
		return fmt.Errorf("clients: %d workloads but no clients; specify at least one client", len(cfg.Workloads))
	}
	rec := jepsen.NewRecorder(host.History)
	epoch := cfg.Epoch.UnixNano()
	env := jepsen.Env{
		Endpoints:     cfg.Endpoints,
		Seed:          cfg.Seed,
		Ring:          cfg.Ring,
		Timeout:       cfg.Timeout,
		Bulk:          cfg.Bulk,
		Round:         cfg.Round,
		Longest:       cfg.Longest,
		Restores:      cfg.Restores,
		Backups:       cfg.Backups,
		Dial:          network.Dial,
		Recorder:      rec,
		RestoreBoost:  cfg.RestoreBoost,
		RecoveryLimit: cfg.RecoveryLimit,
		Swarm:         true,
		Monitors:      true,
		RecordCluster: cfg.RecordCluster,
		Now:           func() int64 { return time.Now().UnixNano() - epoch },
	}
	if len(cfg.Skips) > 0 {
		env.Skip = cfg.skips
	}
	env.Users = slices.ContainsFunc(cfg.Workloads, func(w Workload) bool { return w.Name == etcdv2.AccessWorkload })
	ctx, cancel := context.WithDeadline(context.Background(), cfg.End)
	defer cancel()
	unread := new(jepsen.UnreadConns)
	defer unread.Close() // keep stalled connections open, to check that they do not block the final reads
	errs := make([]error, len(cfg.Workloads))
	var wg sync.WaitGroup
	for i, w := range cfg.Workloads {
		mine := cfg.env(env, w)
		mine.Unread = unread
		mine.Aim = cfg.Aim
		env.Process += w.Clients
		wg.Go(func() { errs[i] = suite.RunWorkload(ctx, w.Name, mine) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	var finished []string
	for _, w := range cfg.Workloads {
		finished = append(finished, w.Name)
	}
	// env.Process is now the first unused process number.
	endpoints, err := host.awaitReadBack(env, finished)
	if err != nil {
		return err
	}
	env.Endpoints = endpoints
	stalled := env
	stalled.Process += stalledProcess
	stalled.Unread = unread
	if err := etcdv2.RunStalledReaders(context.Background(), stalled); err != nil {
		return err
	}
	return suite.ReadBack(context.Background(), finished, env)
}

// awaitReadBack follows the instructions that precede ReadBack, and returns the endpoints to read from.
func (host Host) awaitReadBack(env jepsen.Env, workloads []string) ([]string, error) {
	env.Process += expirationProcess
	var reader *etcdv2.FinalReader
	for {
		words, err := host.Await()
		switch {
		case err != nil:
			return nil, err
		case words[0] == ReadBack:
			return words[1:], nil
		case words[0] != Expire || len(words) != 2:
			return nil, fmt.Errorf("clients: unknown instruction %q", words)
		}
		if reader == nil {
			env.Endpoints = words[1:]
			if reader, err = etcdv2.NewFinalReader(context.Background(), nil, env); err != nil {
				return nil, err
			}
		}
		if err := json.NewEncoder(host.Expirations).Encode(suite.AwaitExpirations(reader, workloads, words[1])); err != nil {
			return nil, fmt.Errorf("report expirations: %w", err)
		}
	}
}

func (cfg *Config) skips(process, n int) bool {
	for _, s := range cfg.Skips {
		if s.Client == process && s.From <= n && n < s.To {
			return true
		}
	}
	return false
}

// env returns a copy of env with the client count, key count and pause of w.
func (cfg *Config) env(env jepsen.Env, w Workload) jepsen.Env {
	env.Clients = w.Clients
	env.Keys = w.Keys
	env.Pause = time.Duration(w.PauseNanos)
	if env.Pause == 0 {
		env.Pause = jepsen.PauseFor(cfg.Clients(), Rate)
	}
	return env
}
