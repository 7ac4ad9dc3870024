package client

import (
	"context"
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

// Run runs all workloads until cfg.End. It then calls await, reads back all keys from the endpoints that await returns,
// and runs etcdv2.RunStalledReaders. It writes one JSON line per operation to history, including failed operations. An
// error means that the history is incomplete.
func Run(network transport.Network, cfg Config, history io.Writer, await func() ([]string, error)) error {
	if cfg.Clients() < 1 {
		return fmt.Errorf("clients: %d workloads but no clients; specify at least one client", len(cfg.Workloads))
	}
	rec := jepsen.NewRecorder(history)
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
		Swarm:         true,
		Monitors:      true,
		RecordCluster: cfg.RecordCluster,
		Now:           func() int64 { return time.Now().UnixNano() - epoch },
	}
	if len(cfg.Skips) > 0 {
		env.Skip = cfg.skips
	}
	env.Users = slices.ContainsFunc(cfg.Workloads, func(w Workload) bool { return w.Name == etcdv2.AccessWorkload })
	if !cfg.PatientUntil.IsZero() {
		env.PatientUntil = cfg.PatientUntil.UnixNano() - epoch
	}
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
	endpoints, err := await()
	if err != nil {
		return err
	}
	env.Endpoints = endpoints
	var finished []string
	for _, w := range cfg.Workloads {
		finished = append(finished, w.Name)
	}
	// env.Process is now the first unused process number.
	if err := suite.ReadBack(context.Background(), finished, env); err != nil {
		return err
	}
	env.Process++
	env.Unread = unread
	return etcdv2.RunStalledReaders(context.Background(), env)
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
