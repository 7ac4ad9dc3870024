package ctl

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"holdfast/cmd/internal/program"

	"github.com/urfave/cli/v3"
	"golang.org/x/term"
)

// isTerminal reports whether a reader or writer is a terminal.
func isTerminal(stream any) bool {
	if w, ok := stream.(io.Writer); ok {
		stream = unescaped(w)
	}
	file, isFile := stream.(*os.File)
	return isFile && term.IsTerminal(int(file.Fd()))
}

// isInteractive reports whether standard input is a terminal.
func isInteractive(cmd *cli.Command) bool { return isTerminal(cmd.Root().Reader) }

// confirmRemoval asks before a member or all keys are removed, unless --yes is set. Without a terminal it does not ask, so that
// scripts for etcdctl and Consul keep working.
func confirmRemoval(ctx context.Context, cmd *cli.Command, what string) error {
	if cmd.Bool("yes") || !isInteractive(cmd) {
		return nil
	}
	command := newCommandLine(cmd, program.CommandName(cmd)).copy("all").enable("yes").keys(cmd.Args().First(), false /* isPrefix */).String()
	if err := confirm(ctx, cmd, "Remove "+printableKey(what)+" from the cluster?", command); err != nil {
		return fmt.Errorf("%s: %w", program.CommandName(cmd), err)
	}
	return nil
}

// removalFlag returns the flag that confirmRemoval reads.
func removalFlag() cli.Flag {
	return &cli.BoolFlag{Name: "yes", Usage: "skip the confirmation prompt on a terminal", Local: true}
}

// confirm prompts the user and returns nil if the answer is yes. It fails if standard input is not a terminal. command
// is the command line that skips the prompt.
func confirm(ctx context.Context, cmd *cli.Command, question, command string) error {
	if !isInteractive(cmd) {
		return fmt.Errorf("nothing was changed: confirmation requires a terminal; to proceed, run: %s", command)
	}
	if err := write(cmd.Root().ErrWriter, []byte(question+" [y/N] ")); err != nil {
		return err
	}

	const maxAnswerBytes = 64
	answered := make(chan string, 1)
	go func() { // may block until the process exits
		line, err := bufio.NewReader(io.LimitReader(cmd.Root().Reader, maxAnswerBytes)).ReadString('\n')
		if err != nil {
			line = ""
		}
		answered <- strings.ToLower(strings.TrimSpace(line))
	}()
	answer := ""
	select {
	case answer = <-answered:
	case <-ctx.Done():
	}
	if answer != "y" && answer != "yes" {
		return fmt.Errorf("nothing was changed: the operation was not confirmed; to skip the prompt, run: %s", command)
	}
	return nil
}
