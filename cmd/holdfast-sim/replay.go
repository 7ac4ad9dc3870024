package main

import (
	"context"
	"fmt"
	"io"
	"os"

	"holdfast/sim"

	"github.com/urfave/cli/v3"
)

func replayFlags() []cli.Flag {
	return []cli.Flag{&cli.BoolFlag{Name: "other-module", Usage: "replay the log even if it was recorded with a different module"}}
}

func replayLog(ctx context.Context, c *cli.Command, stdout, stderr io.Writer) (int, error) {
	d, err := readLog(c)
	if err != nil {
		return 0, err
	}
	s, o, err := replayed(c, d)
	if err != nil {
		return 0, err
	}
	same := sim.ModuleHash(o.Module) == d.Module && (!d.Mixed() || sim.ModuleHash(o.Before) == d.Before)
	if d.Untouched {
		fmt.Fprintf(stdout, "log unmodified: recorded with commit=%s hash=0x%016x verdict=%s\n", orUnknown(d.Commit), d.Hash, d.Verdict)
	} else {
		fmt.Fprintln(stdout, "log edited since it was recorded: this run may differ from the original")
	}
	rep, err := play(ctx, c, o, stdout, stderr)
	if err = writeReport(c.String("report"), s, o, rep, err); err != nil {
		return 0, err
	}
	compareHashes(stdout, d, rep, same && c.Uint64("until-step") == 0 && whole(rep))
	fmt.Fprintln(stdout, rep.Line())
	return rep.Verdict.ExitCode(), nil
}

// replayed reads the flags of a command that plays a log. It uses the log's module unless another
// one is requested.
func replayed(c *cli.Command, d *sim.Decisions) (scenario, sim.Options, error) {
	s := scenario{seed: d.Seed, nodes: d.Plan.Nodes, module: c.String("module"), before: c.String("before"), cache: c.String("cache"), wall: c.Duration("wall")}
	if s.wall <= 0 {
		return s, sim.Options{}, usagef("wall: invalid value %v; must be greater than zero", s.wall)
	}
	o, err := s.options()
	if err != nil {
		return s, o, err
	}
	o.Decisions = d
	return s, o, sameModules(c, d, &o)
}

func readLog(c *cli.Command) (*sim.Decisions, error) {
	switch c.Args().Len() {
	case 0:
		return nil, usagef("log: missing argument; specify a file written by run --log")
	case 1:
	default:
		return nil, usagef("unexpected argument %q; %s takes a single FILE", c.Args().Get(1), c.Name)
	}
	return openLog(c.Args().First())
}

func openLog(name string) (*sim.Decisions, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, usagef("log: %w; specify a file written by run --log", err)
	}
	defer f.Close()
	d, err := sim.ReadDecisions(f)
	if err != nil {
		return nil, usagef("log: %s: %w", f.Name(), err)
	}
	return d, nil
}

// sameModules returns an error if the modules are not those of the log, unless that was requested.
func sameModules(c *cli.Command, d *sim.Decisions, o *sim.Options) error {
	if hash := sim.ModuleHash(o.Module); hash != d.Module && !c.Bool("other-module") {
		return usagef("module: %s has hash %s, but the log was recorded with %s; specify the matching module with --module, or use --other-module to replay anyway",
			c.String("module"), hash, d.Module)
	}
	return sameBefore(c, d, o.Before)
}

// whole reports whether a run was complete. It also is if checkers did not end in time, because
// they do not change its hash.
func whole(rep *sim.Report) bool {
	return rep.Verdict != sim.VerdictTimeout || rep.Fired == sim.FiredLimit
}

// compareHashes prints whether this was the recorded run. That is unknown for an edited log,
// another module, or a run that was stopped early.
func compareHashes(w io.Writer, d *sim.Decisions, rep *sim.Report, comparable bool) {
	switch {
	case !d.Untouched || !comparable:
		fmt.Fprintln(w, "hash: not compared, because the log, the module, or the end of the run differs from the recording")
	case rep.Hash == d.Hash:
		fmt.Fprintln(w, "hash: matches the recording")
	default:
		fmt.Fprintf(w, "hash: does not match the recorded 0x%016x\n", d.Hash)
	}
}

func orUnknown(text string) string {
	if text == "" {
		return "unknown"
	}
	return text
}
