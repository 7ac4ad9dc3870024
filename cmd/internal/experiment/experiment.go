package experiment

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/program"
	"holdfast/jepsen/process"
)

// Default paths of the executables under test.
const (
	Daemon = "bin/holdfast"
	Faults = "bin/holdfast-faults" // built by "make faults" with the faults tag
)

// Experiment is a command that runs real daemons.
type Experiment struct {
	Name, Usage, Description string
	Bin                      string // default value of --bin; Daemon if empty
	Flags                    []cli.Flag
	Others                   []string // names of optional flags that specify additional daemons
	// Do runs the experiment. If it returns an error other than a usage error, the directory is kept.
	Do func(ctx context.Context, r *Run) error
}

// Run is one invocation of an experiment.
type Run struct {
	*cli.Command                            // provides the flag values
	Program      process.Program            // the daemon specified by --bin
	Others       map[string]process.Program // keyed by flag name; empty flags are omitted
	Dir          string                     // working directory, initially empty
	Out          io.Writer                  // receives the results
	Progress     io.Writer                  // receives one line per step
}

// Command returns the CLI command for e, with the flags --bin and --dir added.
func (e Experiment) Command() *cli.Command {
	bin := e.Bin
	if bin == "" {
		bin = Daemon
	}
	return &cli.Command{
		Name: e.Name, Usage: e.Usage, Description: e.Description,
		Flags: append([]cli.Flag{
			program.Text("bin", bin, "holdfast executable `FILE` to test"),
			program.Text("dir", "",
				"empty or new `DIRECTORY` for data and logs (default: a temporary directory, kept only on failure)"),
		}, e.Flags...),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if _, err := program.Arguments(cmd, 0, 0); err != nil {
				return err
			}
			r := &Run{
				Command:  cmd,
				Others:   map[string]process.Program{},
				Out:      cmd.Root().Writer,
				Progress: cmd.Root().ErrWriter,
			}
			if err := r.findPrograms(e.Others); err != nil {
				return err
			}
			return r.do(ctx, e.Do)
		},
	}
}

// findPrograms sets r.Program from --bin, and r.Others from those of the optional flags that are set.
func (r *Run) findPrograms(optionalFlags []string) error {
	for _, flag := range append([]string{"bin"}, optionalFlags...) {
		path := r.String(flag)
		if path == "" && flag != "bin" {
			continue
		}
		daemon, err := process.FromPath(path)
		if err != nil {
			return fmt.Errorf("%s: --%s: %w", r.Name, flag, err)
		}
		r.Others[flag] = daemon
	}
	r.Program = r.Others["bin"]
	return nil
}

// do creates the working directory and runs the experiment. It removes a temporary directory unless the experiment
// fails.
func (r *Run) do(ctx context.Context, do func(context.Context, *Run) error) error {
	temporary := r.String("dir") == ""
	if err := r.makeDir(); err != nil {
		return fmt.Errorf("%s: --dir: %w", r.Name, err)
	}
	err := do(ctx, r)
	_, isUsageError := errors.AsType[*program.UsageError](err)
	if err != nil && !isUsageError {
		return fmt.Errorf("%s: %w\ndata and logs are in %s", r.Name, err, r.Dir)
	}
	if temporary {
		err = errors.Join(err, os.RemoveAll(r.Dir))
	}
	return err
}

// makeDir creates the working directory. It rejects a non-empty directory, whose files could be mistaken for this run's
// output.
func (r *Run) makeDir() (err error) {
	r.Dir = r.String("dir")
	if r.Dir == "" {
		r.Dir, err = os.MkdirTemp("", r.Root().Name+"-")
		return err
	}
	if err := os.MkdirAll(r.Dir, 0o755); err != nil {
		return err
	}
	entries, err := os.ReadDir(r.Dir)
	if err == nil && len(entries) > 0 {
		err = fmt.Errorf("%s is not empty; specify an empty or new directory", r.Dir)
	}
	return err
}
