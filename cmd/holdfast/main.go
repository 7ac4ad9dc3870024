package main

import (
	"context"
	"io"
	"os"
	"slices"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/program"
)

func main() {
	os.Exit(run(context.Background(), os.Args, os.Stdin, os.Stdout, os.Stderr))
}

// run executes a command line and returns the exit code.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	app := newApp(stdin, stdout, stderr)
	args = scanArguments(app, args)
	line, output := lineOf(app), &jsonOutput{w: stdout}
	app.Before = func(context.Context, *cli.Command) (context.Context, error) {
		// A watch prints a document for each event, and a command with subcommands only prints shell completions.
		if line.wantsJSON() && line.command.Category != categoryWatch && len(line.command.Commands) == 0 {
			app.Writer = output
		}
		return nil, line.check()
	}
	failure := program.Execute(ctx, app, args)
	if app.Writer == output {
		if err := output.finish(failure == nil); err != nil && failure == nil {
			failure = &program.PlainError{Text: app.Name + " " + err.Error(), Code: program.ExitFailed}
		}
	}
	if failure == nil {
		return program.ExitSuccess
	}
	if line.forAgent {
		failure.Text += `; to start a node, run "holdfast agent" with these flags`
	}
	return report(stderr, line, failure)
}

func newApp(stdin io.Reader, stdout, stderr io.Writer) *cli.Command {
	return &cli.Command{
		Name:   "holdfast",
		Usage:  "a coordination store with the etcd v2 API",
		Reader: stdin, Writer: stdout, ErrWriter: stderr,
		EnableShellCompletion: true,
		Flags:                 clientFlags(),
		ConfigureShellCompletionCommand: func(cmd *cli.Command) {
			cmd.Hidden, cmd.Category, cmd.Usage = false, categoryLocal, "print a completion script for bash, zsh, fish or pwsh"
		},
		Commands: slices.Concat([]*cli.Command{
			agentCommand(),
			setCommand(), getCommand(), rmCommand(), lsCommand(), duCommand(),
			watchCommand(), execWatchCommand(),
			mkCommand(), updateCommand(), mkdirCommand(), setdirCommand(), updatedirCommand(), rmdirCommand(),
			statusCommand(), memberCommand(), quotaCommand(),
			snapshotCommand(), backupCommand(), recoverCommand(),
			authCommand(), userCommand(), roleCommand(), tokenCommand(), secretsCommand(),
			certCommand(), clusterHealthCommand(),
		}, nodeCommands(), []*cli.Command{
			bootstrapCommand(), antflyRestoreCommand(), walCommand(), versionCommand(), helpCommand(),
		}),
	}
}
