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

// Defaults of --bin.
const (
	Daemon = "bin/holdfast"
	Faults = "bin/holdfast-faults" // built with the tag faults, which "make faults" does
)

// Experiment is a command that runs real daemons.
type Experiment struct {
	Name, Usage, Description string
	Bin                      string // default of --bin; empty: Daemon
	Flags                    []cli.Flag
	Others                   []string // flags that name further daemons, which may be empty
	// Do runs it. An error that is no usage error keeps the directory.
	Do func(ctx context.Context, r *Run) error
}

// Run is a call of the command.
type Run struct {
	*cli.Command                            // has the flags
	Program      process.Program            // of --bin
	Others       map[string]process.Program // by their flags; an empty flag has none
	Dir          string                     // empty at the beginning
	Out          io.Writer                  // for results
	Progress     io.Writer                  // for a line about each step
}

// Command returns the command.
func (e Experiment) Command() *cli.Command {
	bin := e.Bin
	if bin == "" {
		bin = Daemon
	}
	return &cli.Command{
		Name: e.Name, Usage: e.Usage, Description: e.Description,
		Flags: append([]cli.Flag{
			program.Text("bin", bin, "holdfast executable `FILE` to test"),
			program.Text("dir", "", "empty or new `DIRECTORY` for data and logs (default: a temporary directory, kept only on failure)"),
		}, e.Flags...),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if _, err := program.Arguments(cmd, 0, 0); err != nil {
				return err
			}
			r := &Run{Command: cmd, Others: map[string]process.Program{}, Out: cmd.Root().Writer, Progress: cmd.Root().ErrWriter}
			for _, flag := range append([]string{"bin"}, e.Others...) {
				if path := cmd.String(flag); path != "" || flag == "bin" {
					p, err := process.FromPath(path)
					if err != nil {
						return fmt.Errorf("%s: --%s: %w", cmd.Name, flag, err)
					}
					r.Others[flag] = p
				}
			}
			r.Program = r.Others["bin"]
			return r.do(ctx, e.Do)
		},
	}
}

// do runs the experiment in its directory.
func (r *Run) do(ctx context.Context, do func(context.Context, *Run) error) error {
	temporary := r.String("dir") == ""
	if err := r.makeDir(); err != nil {
		return fmt.Errorf("%s: --dir: %w", r.Name, err)
	}
	err := do(ctx, r)
	if err != nil && !errors.As(err, new(*program.UsageError)) {
		return fmt.Errorf("%s: %w\ndata and logs are in %s", r.Name, err, r.Dir)
	}
	if temporary {
		err = errors.Join(err, os.RemoveAll(r.Dir))
	}
	return err
}

// makeDir makes the directory. It refuses one with files of an earlier run, because these would be taken for those of
// this one.
func (r *Run) makeDir() (err error) {
	if r.Dir = r.String("dir"); r.Dir == "" {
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
