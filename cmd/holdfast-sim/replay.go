package main

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"holdfast/sim"
	"holdfast/sim/engine"
	"holdfast/sim/sweep"

	"github.com/urfave/cli/v3"
)

func replayFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "other-module", Usage: "replay the log even if it was recorded with a different module"},
	}
}

func replayLog(ctx context.Context, c *cli.Command, stdout, stderr io.Writer) (int, error) {
	s, o, err := readReplay(c)
	if err != nil {
		return 0, err
	}
	d := o.Decisions
	same := engine.ModuleHash(o.Module) == d.Module && (!d.Mixed() || engine.ModuleHash(o.Before) == d.Before)
	if d.Unmodified {
		fmt.Fprintf(stdout, "log unmodified: recorded with commit=%s hash=0x%016x verdict=%s\n",
			cmp.Or(d.Commit, "unknown"), d.Hash, d.Verdict)
	} else {
		fmt.Fprintln(stdout, "log edited since it was recorded: this run may differ from the original")
	}
	rep, err := play(ctx, c, o, stdout, stderr)
	if err = writeReport(c.String("report"), s, o, rep, err); err != nil {
		return 0, err
	}
	if rep.Verdict != sim.VerdictOK {
		s.PrintLogCommands(stdout, c.Args().First())
	}
	compareHashes(stdout, d, rep, same && c.Uint64("until-step") == 0 && sweep.Complete(rep))
	fmt.Fprintln(stdout, rep.Line())
	return rep.Verdict.ExitCode(), nil
}

// readReplay reads the arguments of a command that replays one decision log.
func readReplay(c *cli.Command) (s sweep.Scenario, o sim.Options, err error) {
	switch n := c.Args().Len(); {
	case n == 0:
		return s, o, sweep.Usagef("log: missing argument; specify a file written by run --log")
	case n > 1:
		return s, o, sweep.Usagef("unexpected argument %q; %s takes a single FILE", c.Args().Get(1), c.Name)
	}
	if s, err = readModules(c); err == nil {
		o, err = loadReplay(&s, c.Args().First(), c.Bool("other-module"))
	}
	return s, o, err
}

// loadReplay returns the options for replaying a decision log with the modules of s. Unless anyModule is set, the
// modules must match the recording.
func loadReplay(s *sweep.Scenario, file string, anyModule bool) (sim.Options, error) {
	d, err := sweep.ReadLog(file)
	if err != nil {
		return sim.Options{}, err
	}
	s.Seed = d.Seed
	s.Nodes = d.Plan.Nodes
	o, err := s.Load()
	o.Decisions = d
	switch {
	case err != nil:
	case !anyModule && engine.ModuleHash(o.Module) != d.Module:
		err = sweep.Usagef("module: %s has hash %s, but %s was recorded with %s; specify the matching module with --module, or use --other-module to replay anyway",
			s.Module, engine.ModuleHash(o.Module), file, d.Module)
	case !d.Mixed():
	case o.Before == nil:
		err = sweep.Usagef(
			"before: the log includes members of an earlier version (module %s); specify that module with --before",
			cmp.Or(d.Before, "unknown"))
	case !anyModule && engine.ModuleHash(o.Before) != d.Before:
		err = sweep.Usagef("before: %s has hash %s, but the log was recorded with %s; specify the matching module, or use --other-module to replay anyway",
			s.Before, engine.ModuleHash(o.Before), cmp.Or(d.Before, "unknown"))
	}
	return o, err
}

// compareHashes prints whether the replay matched the recorded run. The hashes are not comparable if the log was
// edited, the module differs, or the run was stopped early.
func compareHashes(w io.Writer, d *sim.Decisions, rep *sim.Report, comparable bool) {
	switch {
	case !d.Unmodified || !comparable:
		fmt.Fprintln(w, "hash: not compared, because the log, the module, or the end of the run differs from the recording")
	case rep.Hash == d.Hash:
		fmt.Fprintln(w, "hash: matches the recording")
	default:
		fmt.Fprintf(w, "hash: does not match the recorded 0x%016x\n", d.Hash)
	}
}
