package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/program"
	"holdfast/jepsen/bench"
)

const maxKeys = 10_000_000

const loadDescription = `Without a command, holdfast-bench generates load against running stores with the etcd v2 API.

By default, each client sends a request as soon as it receives the previous response. With
--rate, requests follow a fixed schedule, and latency is measured from the scheduled time.
The --target and --against stores are measured in short, alternating time slices, and the
result is the median ratio of the pairs. With --pid, CPU time and memory are also measured.

Keys are created in a new directory, which is deleted afterward. Press Ctrl-C to stop early
and print partial results. URLs may include credentials: https://NAME:PASSWORD@HOST:PORT.

Workloads:
  put            replace the value of a random key
  get            read a random key
  quorum-get     read a random key with quorum=true
  mixed          get and put; see --read-percent
  cas            compare-and-swap on --hot-keys keys; counts successful swaps
  update         like cas, but each client has its own keys
  watch          write one key that --watchers clients poll; counts delivered events
  watch-stream   like watch, with streams instead of long polls
  ttl            put a key with a TTL
  list           list a directory of 100 keys`

func loadFlags() []cli.Flag {
	l := bench.DefaultLoad()
	return append(commonFlags(l.Slices, l.Slice),
		program.Text("target", "http://127.0.0.1:2379", "`[NAME=]URL[,URL...]` of the store to measure"),
		program.Text("against", "", "`[NAME=]URL[,URL...]` of a store to compare with"),
		&cli.StringSliceFlag{
			Name:  "pid",
			Usage: "local processes of a store, as `NAME=PID[,PID...]`; may be repeated",
			Local: true,
		},
		program.Text("workload", string(l.Workload), "comma-separated `WORKLOADS`, measured in order"),
		program.Text("connections", strconv.Itoa(l.Clients),
			"comma-separated `COUNTS` of client connections, measured in order"),
		program.Duration("warmup", l.Warmup, 0, 10*time.Minute, "`DURATION` of the warm-up before the first slice"),
		program.Int("rate", 0, 0, 1_000_000, "total `NUMBER` of requests per second across all clients; 0 means unlimited"),
		program.Duration("timeout", l.Timeout, time.Millisecond, 10*time.Minute, "`DURATION` to wait for a response"),
		program.Int("value-bytes", l.ValueBytes, 0, 1<<20, "size of each value in `BYTES`"),
		program.Int("keys", l.Keys, 1, maxKeys, "`COUNT` of keys"),
		program.Int("read-percent", l.ReadPercent, 0, 100, "`PERCENT` of operations that are reads in the mixed workload"),
		program.Int("hot-keys", l.HotKeys, 1, maxKeys, "`COUNT` of contended keys in the cas workload"),
		program.Int("watchers", l.Watchers, 1, 10_000, "`COUNT` of watchers in the watch workloads"),
		program.Int("ttl-seconds", l.TTLSeconds, 1, 24*60*60, "TTL of the keys in the ttl workload, in `SECONDS`"),
		program.Text("cert-file", "", "PEM `FILE` with the client certificate, for servers that require one"),
		program.Text("key-file", "", "PEM `FILE` with the client's private key"),
		program.Text("ca-file", "",
			"PEM `FILE` with the CA certificates used to verify servers (default: the system's CAs)"),
	)
}

// measure applies load to running stores.
func measure(ctx context.Context, cmd *cli.Command) error {
	if cmd.Args().Present() {
		return program.UnknownCommand(cmd, cmd, cmd.Args().First())
	}
	loads, loadErr := parseLoads(cmd)
	targets, targetErr := parseTargets(cmd)
	if err := errors.Join(loadErr, targetErr); err != nil {
		return program.Usage(cmd, "%v", err)
	}
	report, err := bench.Measure(ctx, loads, cmd.Float("min-ratio"), targets...)
	return errors.Join(err, writeReport(cmd, report), report.Err())
}

// parseLoads returns a load for each combination of --workload and --connections.
func parseLoads(cmd *cli.Command) (loads []bench.Load, err error) {
	l := bench.Load{
		Rate:        cmd.Int("rate"),
		Slices:      cmd.Int("slices"),
		Slice:       cmd.Duration("slice"),
		Warmup:      cmd.Duration("warmup"),
		Timeout:     cmd.Duration("timeout"),
		Keys:        cmd.Int("keys"),
		ValueBytes:  cmd.Int("value-bytes"),
		HotKeys:     cmd.Int("hot-keys"),
		Watchers:    cmd.Int("watchers"),
		TTLSeconds:  cmd.Int("ttl-seconds"),
		ReadPercent: cmd.Int("read-percent"),
	}
	counts, err := parseNumbers(cmd.String("connections"), 4096)
	if err != nil {
		return nil, fmt.Errorf("--connections: %w", err)
	}
	for name := range strings.SplitSeq(cmd.String("workload"), ",") {
		l.Workload = bench.Workload(name)
		if !slices.Contains(bench.Workloads, l.Workload) {
			return nil, fmt.Errorf("--workload: unknown workload %q; use one of %v", name, bench.Workloads)
		}
		if err := l.Validate(); err != nil {
			return nil, err
		}
		for _, l.Clients = range counts {
			loads = append(loads, l)
			if l.Workload.Watches() {
				break
			}
		}
	}
	for flag, workload := range map[string]bench.Workload{
		"read-percent": bench.Mixed,
		"hot-keys":     bench.CAS,
		"watchers":     bench.Watch,
		"ttl-seconds":  bench.TTL,
	} {
		if cmd.IsSet(flag) && !strings.Contains(cmd.String("workload"), string(workload)) {
			return nil, fmt.Errorf("--%s requires --workload %s; add the workload or omit the flag", flag, workload)
		}
	}
	return loads, nil
}

func parseTargets(cmd *cli.Command) (targets []bench.Target, err error) {
	for _, flag := range []string{"target", "against"} {
		if flag == "against" && cmd.String(flag) == "" {
			break
		}
		t, err := bench.ParseTarget(cmd.String(flag), func() (*tls.Config, error) { return program.ClientTLS(cmd) })
		if err != nil {
			return nil, fmt.Errorf("--%s: %w", flag, err)
		}
		targets = append(targets, t)
	}
	switch {
	case len(targets) == 1 && cmd.IsSet("min-ratio"):
		return nil, errors.New("--min-ratio: there is no store to compare with; specify one with --against")
	case len(targets) == 2 && targets[0].Name == targets[1].Name:
		return nil, fmt.Errorf("--against: two stores are named %q; give each a unique name with NAME=URL", targets[0].Name)
	}
	for _, text := range cmd.StringSlice("pid") {
		name, list, _ := strings.Cut(text, "=")
		at := slices.IndexFunc(targets, func(t bench.Target) bool { return t.Name == name })
		if at < 0 {
			return nil, fmt.Errorf(
				`--pid: %q does not start with a store name followed by "="; set the name with --target NAME=URL`,
				text)
		}
		pids, err := parseNumbers(list, math.MaxInt32)
		if err != nil {
			return nil, fmt.Errorf("--pid: %w", err)
		}
		targets[at].PIDs = append(targets[at].PIDs, pids...)
	}
	return targets, nil
}

// parseNumbers parses a comma-separated list of integers from 1 to limit.
func parseNumbers(list string, limit int) (numbers []int, err error) {
	for text := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > limit {
			return nil, fmt.Errorf("%q is not an integer between 1 and %d", text, limit)
		}
		numbers = append(numbers, n)
	}
	return numbers, nil
}
