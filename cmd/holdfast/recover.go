package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/mattn/go-isatty"
	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/program"
	"holdfast/kernel"
	"holdfast/kernel/cluster"
	"holdfast/transport"
)

func recoverCommand() *cli.Command {
	text := func(name, value, usage string) cli.Flag {
		return &cli.StringFlag{Name: name, Value: value, Usage: usage, Sources: agentVariables(name), Local: true}
	}
	return &cli.Command{
		Name: "recover", Category: categoryCluster,
		Usage: "make a cluster of one from a member's data, when the majority is lost for good",
		Description: "Run it where a member is left, while that member is stopped. It keeps everything in the\n" +
			"member's log. The other members are left behind and cannot come back with their old data.\n" +
			"If more than one member is left, recover the one whose log goes furthest: answer no to\n" +
			"see how far that is. docs/recovery.md has the whole procedure.",
		Flags: slices.Concat([]cli.Flag{
			&cli.StringFlag{
				Name: "data-dir", Value: defaultDataDir, Usage: "data `DIRECTORY` of the stopped member", Local: true,
				Sources: agentVariables("data-dir"),
			},
			&cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "do not ask", Local: true},
			encryptFlag(text),
		}, peerTLSFlags(text, func(name, usage string) cli.Flag {
			return &parsedFlag[bool]{Name: name, Usage: usage, Config: parseBool, Sources: agentVariables(name), Local: true}
		})),
		Action: recoverMember,
	}
}

func recoverMember(ctx context.Context, cmd *cli.Command) error {
	if _, err := program.Arguments(cmd, 0, 0); err != nil {
		return err
	}
	if err := refuseFlags(cmd, "endpoints", "timeout"); err != nil {
		return err
	}
	if _, err := checkEnvironment(cmd, cmd.Flags); err != nil {
		return err
	}
	p := &optionParser{cmd: cmd}
	o := agentOptions{Encrypt: p.encryptKeys()}
	if p.peerTLSOptions(&o); p.err != nil {
		return p.err
	}
	network, err := new(certificates).peerNetwork(&o, transport.TCP(), nil)
	if err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	dir := cmd.String("data-dir")
	r, err := cluster.OpenRecovery(ctx, dir, network, cmd.Root().ErrWriter)
	if err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	defer r.Close()
	out := cmd.Root().Writer
	if err := write(out, describeRecovery(r, dir)); err != nil {
		return err
	}
	if !cmd.Bool("yes") {
		if err := confirm(ctx, cmd, "Make it a cluster of one?", "holdfast recover --yes --data-dir "+dir); err != nil {
			return fmt.Errorf("recover: %s: %w", dir, err)
		}
	}
	if err := r.Run(); err != nil {
		return fmt.Errorf("recover: %w; then run this command again", err)
	}
	return write(out, fmt.Appendf(nil, "Recovered. Start the member with its old flags, or with: holdfast agent --data-dir %s\n", dir))
}

// describeRecovery says what the directory holds, and what a recovery leaves behind.
func describeRecovery(r *cluster.Recovery, dir string) []byte {
	var text bytes.Buffer
	fmt.Fprintf(&text, "%s: member %s\n", dir, describeMember(r.Member))
	if r.Left {
		text.WriteString("This server had left its cluster. It lacks what was written after that, and gets a new member id.\n")
	}
	fmt.Fprintf(&text, "holds: %d keys, at store index %d\n", r.Keys, r.Index)
	fmt.Fprintf(&text, "log: ends with entry %d of term %d; known to be committed: up to %d\n", r.Last, r.Term, r.Committed)
	if r.Last > r.Committed {
		text.WriteString("What comes after that may have been acknowledged or not. It is kept.\n")
	}
	for _, m := range r.Others {
		fmt.Fprintf(&text, "left behind: member %s\n", describeMember(m))
	}
	text.WriteString("What only the other members had is lost.\n")
	return text.Bytes()
}

func describeMember(m kernel.Member) string {
	return fmt.Sprintf("%016x %q at %s", m.ID, m.Name, strings.Join(m.PeerURLs, ","))
}

// confirm asks a question and returns nil if the answer is yes. Without a terminal nobody can answer.
// command is the command line that does not ask.
func confirm(ctx context.Context, cmd *cli.Command, question, command string) error {
	in, isFile := cmd.Root().Reader.(*os.File)
	if !isFile || !isatty.IsTerminal(in.Fd()) {
		return fmt.Errorf("nothing was changed: there is no terminal to ask at; to go on, run: %s", command)
	}
	if err := write(cmd.Root().ErrWriter, []byte(question+" [y/N] ")); err != nil {
		return err
	}
	answered := make(chan string, 1)
	go func() { // ends with the process if nobody answers
		line, err := bufio.NewReader(io.LimitReader(in, 64)).ReadString('\n')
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
		return fmt.Errorf("nothing was changed: not confirmed; to go on without the question, run: %s", command)
	}
	return nil
}
