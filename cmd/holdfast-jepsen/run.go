//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holdfast/cmd/internal/experiment"
	"holdfast/cmd/internal/program"
	"holdfast/jepsen"
	"holdfast/jepsen/campaign"
	"holdfast/jepsen/etcdv2"
	"holdfast/jepsen/etcdv3"
	"holdfast/jepsen/process"
	"holdfast/jepsen/suite"
	"holdfast/sim"
	"holdfast/sim/fault"
	"holdfast/sim/mutant"
	"holdfast/sim/patch"
	"holdfast/sim/plan"
	"holdfast/sim/report"

	"github.com/urfave/cli/v3"
)

func runCommand() *cli.Command {
	mixed := campaign.Presets()["mixed"]
	workloads := append(etcdv2.KeyWorkloads(), suite.V3Workloads()...)
	option := func(name, usage string) cli.Flag { return &cli.BoolFlag{Name: name, Usage: usage, Local: true} }
	return experiment.Experiment{
		Name:  "run",
		Usage: "run the simulator's workloads and checkers against real processes with injected faults",
		Description: `Starts a cluster, runs the workloads while the nemeses inject faults, and checks the history.
Also fails if a node exits unexpectedly, the cluster does not recover, or the members' hashes
differ. Writes history.jsonl and report.html to --dir. Network faults require root privileges,
nsenter, ip and nft. Other flags override the preset; the defaults shown are those of "mixed".
The preset "production" has its own workload and nemeses, and prints the longest pause per fault.

Workloads: ` + strings.Join(workloads, ", ") + `
Nemeses:   ` + strings.Join(campaign.Nemeses(), ", ") + `
Presets:   ` + strings.Join(slices.Sorted(maps.Keys(campaign.Presets())), ", "),
		Flags: []cli.Flag{
			program.Text("preset", "mixed", "`NAME` of the settings to start from"),
			program.Int("nodes", mixed.Nodes, 1, process.MaxMembers, "`NUMBER` of members"),
			program.Int("agents", 0, 0, process.MaxMembers, "`NUMBER` of client agents"),
			program.Names("workload", workloads, "comma-separated `NAMES` of workloads"),
			program.Text("nemesis", "", "comma-separated `NAMES` of nemeses, or none (default: the preset's)"),
			program.Duration("time", mixed.Time, time.Second, 24*time.Hour,
				"minimum `DURATION` of the workloads; each nemesis runs at least once"),
			program.Duration("interval", mixed.Interval, time.Millisecond, time.Hour,
				"mean `DURATION` of the pause before each fault"),
			program.Int("overlap", mixed.Overlap, 1, len(campaign.Nemeses()), "maximum `NUMBER` of concurrent faults"),
			program.Int("rate", mixed.Rate, 1, 100_000, "`NUMBER` of client steps per second"),
			&cli.Uint64Flag{Name: "seed", Usage: "`SEED` for all random choices (default: random)", Local: true},
			option("tls", "use mutual TLS for clients and peers"),
			option("auth", "enable authentication"),
			option("gossip", "form the cluster with --retry-join instead of --initial-cluster"),
			option("loopback", "use loopback ports instead of network namespaces"),
			option("strict-reads", "check local reads as linearizable, which should fail"),
			program.Text("member-flags", "", "additional `FLAGS` for each member, separated by spaces"),
			program.Text("faults", experiment.Faults,
				"executable `FILE` built by \"make faults\", for power cuts and disk faults"),
			program.Text("previous", "", "executable `FILE` of an earlier build, for the preset \"upgrade\""),
			program.Text("mutant", "",
				"build and test a daemon with the simulator's mutant `ID` instead of --bin; requires the source tree"),
		},
		Do: runCampaign,
	}.Command()
}

// campaignConfig applies the flags to the preset.
func campaignConfig(r *experiment.Run) (campaign.Config, error) {
	cfg, ok := campaign.Presets()[r.String("preset")]
	if !ok {
		return cfg, program.Usage(r.Command, "unknown preset %q", r.String("preset"))
	}
	for name, field := range map[string]*int{
		"nodes":   &cfg.Nodes,
		"agents":  &cfg.Agents,
		"overlap": &cfg.Overlap,
		"rate":    &cfg.Rate,
	} {
		if r.IsSet(name) {
			*field = r.Int(name)
		}
	}
	for name, field := range map[string]*time.Duration{"time": &cfg.Time, "interval": &cfg.Interval} {
		if r.IsSet(name) {
			*field = r.Duration(name)
		}
	}
	for name, field := range map[string]*[]string{"workload": &cfg.Workloads, "nemesis": &cfg.Nemeses} {
		if r.IsSet(name) {
			*field = strings.Split(r.String(name), ",")
		}
	}
	cfg.Flags = append(cfg.Flags, strings.Fields(r.String("member-flags"))...)
	if r.String("nemesis") == "none" {
		cfg.Nemeses = nil
	}
	cfg.Seed = rand.Uint64()
	if r.IsSet("seed") {
		cfg.Seed = r.Uint64("seed")
	}
	cfg.TLS = cfg.TLS || r.Bool("tls")
	cfg.Auth = cfg.Auth || r.Bool("auth")
	cfg.Gossip = cfg.Gossip || r.Bool("gossip")
	cfg.Loopback = r.Bool("loopback")
	cfg.StrictReads = r.Bool("strict-reads")
	cfg.Program = r.Program
	cfg.FaultsPath = r.String("faults")
	if r.IsSet("previous") {
		previous, err := process.FromPath(r.String("previous"))
		if err != nil {
			return cfg, err
		}
		cfg.PreviousPath = previous.Path
	}
	cfg.Dir = r.Dir
	cfg.Progress = r.Progress
	if !r.IsSet("workload") && cfg.SupportsV3() {
		cfg.Workloads = append(cfg.Workloads, suite.V3Workloads()...)
	}
	if err := cfg.Validate(); err != nil {
		return cfg, program.Usage(r.Command, "%v", err)
	}
	return cfg, nil
}

func runCampaign(ctx context.Context, r *experiment.Run) error {
	cfg, err := campaignConfig(r)
	if err != nil {
		return err
	}
	if id := r.String("mutant"); id != "" {
		m, ok := mutant.ByID(id)
		if !ok {
			return program.Usage(r.Command, "unknown mutant %q; see sim/mutant", id)
		}
		fmt.Fprintf(r.Progress, "building mutant %s: %s\n", m.ID, m.Fault)
		if cfg.FaultsPath, err = buildMutant(ctx, m, r.Dir); err != nil {
			return fmt.Errorf("build mutant %s: %w", id, err)
		}
		cfg.Program = process.Holdfast(cfg.FaultsPath)
	}
	fmt.Fprintf(r.Progress, "seed %d\n", cfg.Seed)
	result, err := campaign.Run(ctx, cfg)
	if err != nil {
		return err
	}
	if cfg.Production {
		return printProductionResult(r.Out, result)
	}
	source := reportSource(&cfg, result)
	page := report.Make(source)
	if err := writeTable(filepath.Join(r.Dir, "report.html"), page.WritePage); err != nil {
		return err
	}
	printResult(r.Out, result, source.Report)
	if failed := result.Failed(); failed != nil {
		return errors.Join(fmt.Errorf("checker %s failed; see report.html", failed.Checker), page.WriteText(r.Progress))
	}
	return nil
}

// buildMutant builds the daemon with an injected bug and with support for disk faults, and returns its path.
func buildMutant(ctx context.Context, m mutant.Mutant, dir string) (string, error) {
	dir, err := filepath.Abs(filepath.Join(dir, "mutant"))
	if err := cmp.Or(err, os.Mkdir(dir, 0o755)); err != nil {
		return "", err
	}
	flags, err := patch.Write(ctx, dir, patch.Sources{}, m.Edits)
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "holdfast")
	build := flags.Build(ctx, "-trimpath", "-tags", "faults", "-o", path, patch.Module+"/cmd/holdfast")
	build.Env = append(build.Env, "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w: %s", err, out)
	}
	return path, nil
}

func printChecks(w io.Writer, result *campaign.Result) {
	for _, c := range result.Checks {
		fmt.Fprintf(w, "checker %-13s %-8s %d checked\n", c.Checker, c.Verdict, c.Operations)
	}
}

// printProductionResult prints the pauses and the checkers that ran, and returns the first finding.
func printProductionResult(w io.Writer, result *campaign.Result) error {
	if err := result.WritePauses(w); err != nil {
		return err
	}
	printChecks(w, result)
	if failed := result.Failed(); failed != nil {
		return fmt.Errorf("checker %s failed: %s", failed.Checker, failed.Findings[0].Detail)
	}
	return nil
}

// printResult prints the checkers that ran, and a final line with the verdict.
func printResult(w io.Writer, result *campaign.Result, rep *sim.Report) {
	for _, omitted := range result.Omitted {
		fmt.Fprintln(w, "omitted nemesis", omitted)
	}
	printChecks(w, result)
	fmt.Fprintf(w, "seed=%d nodes=%s time=%.0fs faults=%d ok=%d failed=%d unknown=%d verdict=%s\n",
		rep.Seed, strings.Join(result.Nodes, ","),
		time.Duration(result.Run.QuietAt).Seconds(), len(result.Faults), rep.OK, rep.Failed, rep.Unknown,
		strings.TrimSpace(string(rep.Verdict)+" "+rep.Fired))
}

// reportSource converts a result to the input of the simulator's report.
func reportSource(cfg *campaign.Config, result *campaign.Result) *report.Source {
	run := &result.Run
	rep := &sim.Report{Seed: cfg.Seed, Verdict: sim.VerdictOK, Checks: result.Checks}
	rep.VirtualNanos = run.End
	rep.Plan.Nodes = cfg.Nodes
	rep.Plan.QuietAtNanos = run.QuietAt
	rep.Plan.EndNanos = run.QuietAt
	for _, name := range cfg.Workloads {
		rep.Plan.Workloads = append(rep.Plan.Workloads, plan.Work{Name: name, Clients: campaign.ClientsPerWorkload})
	}
	outcomes := map[jepsen.Outcome]int{}
	history := slices.Concat(run.History, run.V3)
	for i := range history {
		outcomes[history[i].Outcome]++
	}
	rep.OK = outcomes[jepsen.OK]
	rep.Failed = outcomes[jepsen.Fail]
	rep.Unknown = outcomes[jepsen.Unknown]
	if failed := result.Failed(); failed != nil {
		verdicts := map[string]sim.Verdict{
			"exits":               sim.VerdictCrash,
			"recovery":            sim.VerdictLiveness,
			"progress":            sim.VerdictLiveness,
			"availability":        sim.VerdictLiveness,
			etcdv3.ServiceChecker: sim.VerdictLiveness,
			"nemesis":             "failed",
			"growth":              "failed",
		}
		rep.Fired = failed.Checker
		rep.Verdict = cmp.Or(verdicts[failed.Checker], sim.VerdictSafety)
		if failed.Verdict == jepsen.Timeout {
			rep.Verdict = sim.VerdictTimeout
		}
	}
	recording := &sim.Recording{Members: result.Nodes, History: history, Run: run}
	for _, name := range result.Nodes {
		recording.Events = append(recording.Events, sim.TimelineEvent{Who: name, What: "start"})
	}
	for i, f := range result.Faults {
		struck := sim.InjectedFault{Effect: f.Detail, At: f.Start, End: f.End}
		struck.ID = i + 1
		struck.Action = fault.Action("nemesis " + f.Nemesis)
		if len(f.Nodes) == 1 {
			struck.Member = f.Nodes[0]
		}
		recording.Faults = append(recording.Faults, struck)
	}
	return &report.Source{Report: rep, Recording: recording, Settings: []string{
		fmt.Sprintf("%s processes, seed %d, tls=%t auth=%t gossip=%t agents=%d",
			cfg.Program.Title, cfg.Seed, cfg.TLS, cfg.Auth, cfg.Gossip, cfg.Agents),
		fmt.Sprintf("nemeses=%s overlap=%d interval=%v rate=%d",
			strings.Join(cfg.Nemeses, ","), cfg.Overlap, cfg.Interval, cfg.Rate),
		fmt.Sprintf("operations: %d ok, %d failed, %d unknown", rep.OK, rep.Failed, rep.Unknown),
	}}
}
