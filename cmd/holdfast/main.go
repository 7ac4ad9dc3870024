package main

import (
	"context"
	"io"
	"os"
	"slices"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/ctl"
	"holdfast/cmd/holdfast/internal/daemoncmd"

	"github.com/urfave/cli/v3"
)

func main() {
	restoreGC := delayFirstGC()
	app := newApp(os.Stdin, os.Stdout, os.Stderr)
	app.Command(cmdline.AgentCommand).Before = func(ctx context.Context, _ *cli.Command) (context.Context, error) {
		restoreGC() // a node paces the garbage collector itself
		return ctx, nil
	}
	os.Exit(ctl.Execute(context.Background(), app, os.Args))
}

func newApp(stdin io.Reader, stdout, stderr io.Writer) *cli.Command {
	return &cli.Command{
		Name:   "holdfast",
		Usage:  "a coordination store with the etcd v2 and v3 APIs",
		Reader: stdin, Writer: stdout, ErrWriter: stderr,
		EnableShellCompletion: true,
		Flags:                 cmdline.GlobalFlags(),
		ConfigureShellCompletionCommand: func(cmd *cli.Command) {
			cmd.Hidden = false
			cmd.Category = cmdline.CategoryLocal
			cmd.Usage = "print a completion script for bash, zsh, fish or pwsh"
			cmd.Command("pwsh").Aliases = []string{"powershell"} // as in etcdctl
		},
		Commands: slices.Concat([]*cli.Command{daemoncmd.Command()}, ctl.Commands(), []*cli.Command{helpCommand()}),
	}
}
