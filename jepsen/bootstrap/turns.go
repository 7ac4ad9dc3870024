package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"holdfast/jepsen/figures"
)

// refused runs a command at a node. It must fail and say these words.
func refused(name, at string, words []string, args ...string) func(*walk) error {
	return func(w *walk) error {
		_, err := w.run(at, append([]string(nil), args...)...)
		if err == nil {
			return errors.New("the command unexpectedly succeeded")
		}
		_, text, _ := strings.Cut(err.Error(), "exit status ")
		_, text, _ = strings.Cut(text, ": ")
		return w.recordTurn(Turn{name, "holdfast " + strings.ReplaceAll(strings.Join(args, " "), "@", ""), text}, words)
	}
}

func (w *walk) recordTurn(t Turn, words []string) error {
	if !containsAll(t.Said, w, words) {
		return fmt.Errorf("got %q, which does not mention %q", t.Said, words)
	}
	t.Said, _, _ = strings.Cut(t.Said, "\n") // the rest counts the failures
	w.said = t.Said
	w.turns = append(w.turns, t)
	return nil
}

// warned checks that a node has logged these words.
func warned(name, typed, at string, words ...string) func(*walk) error {
	return func(w *walk) error {
		if err := logs(at, words...)(w); err != nil {
			return err
		}
		line := w.said
		if _, text, found := strings.Cut(line, " "); found && strings.HasPrefix(line, "20") { // without the time
			_, line, _ = strings.Cut(text, " ")
		}
		return w.recordTurn(Turn{name, typed, line}, words)
	}
}

// doesNotStart starts a node, which must end with exit code 1 and these words.
func doesNotStart(name, typed, at string, number int, words []string, flags ...string) func(*walk) error {
	return func(w *walk) error {
		n, err := w.place(at, number)
		if err != nil {
			return err
		}
		for _, f := range flags {
			n.Extra = append(n.Extra, w.expand(f))
		}
		if err := n.Start(); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(w.ctx, limit)
		defer cancel()
		if code, _, err := n.Wait(ctx); err != nil || code != 1 {
			return fmt.Errorf("it exited with code %d: %w", code, err)
		}
		log, err := os.ReadFile(n.LogFile)
		if err != nil {
			return err
		}
		return w.recordTurn(Turn{name, typed, strings.TrimSpace(string(log))}, words)
	}
}

// keys are two keys for --encrypt.
const (
	keyOne = "AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE="
	keyTwo = "AgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgI="
)

// wrongTurns are mistakes on the way, in the cluster that the guide has made.
func wrongTurns() []section {
	return []section{{"Wrong turns", []step{
		{"an address where nobody is", refused("nobody is at the address", "A", []string{"connection refused", "specify the peer address"}, "join", "127.0.0.250")},
		{"a server without a cluster is asked for a key", all(start("D", 7, "--server"),
			refused("the server has no cluster yet", "D", []string{"not part of a cluster", "docs/consul.md"}, "get", "/key0"))},
		{"--join where nobody is", doesNotStart("nobody is at the address of --join", "holdfast agent --server --join 127.0.0.250", "E", 8,
			[]string{"connection refused", "--retry-join"}, "--server", "--join", "127.0.0.250")},
		{"another key", all(start("F", 9, "--server", "--encrypt", keyOne),
			refused("only one side has a key", "F", []string{"--encrypt keys do not match"}, "join", "@A"))},
		{"two keys", all(start("G", 10, "--server", "--encrypt", keyTwo),
			refused("the keys differ", "G", []string{"--encrypt keys do not match"}, "join", "@F"))},
		{"--bootstrap on old data", all(stop("C"), start("C", 4, "--server", "--bootstrap"),
			warned("--bootstrap on the data of a member", "holdfast agent --server --bootstrap", "C", "--bootstrap is ignored", "remove the flag"))},
		{"a name twice", all(start("H", 11, "--server", "--name", "A"), types("H", joinedOne, "join", "@A"),
			warned("two servers have one name", "holdfast agent --server --name A", "H", "is also named \"A\"", "set a unique --name on each member"),
			types("H", "Graceful leave complete", "leave"))},
		{"force-leave of a server that runs", refused("the node to remove still runs", "A", []string{"is alive", "run 'holdfast leave' on that node"}, "force-leave", "B")},
		{"force-leave of nobody", refused("no node has the name", "A", []string{"No node found with name"}, "force-leave", "nobody")},
		{"a server is dead for good", all(kill("B"), func(w *walk) error {
			return w.until("B is removed", func() error { _, err := w.run("A", "force-leave", "B"); return err })
		}, shows("num_peers", "1", "A", "C"))},
		{"a leave that would stop the cluster", all(kill("C"), refused("without the server the others have no quorum", "A", []string{"is stopping but remains a member", "a quorum"}, "leave"), ends("A"))},
		{"it starts again, and nothing is lost", all(start("A", 2, "--server"), start("C", 4, "--server"), shows("num_peers", "1", "A", "C"), reads("A", "C"))},
		{"the last server leaves", all(types("C", "Graceful leave complete", "leave"),
			refused("the last server leaves", "A", []string{"it is the only voter"}, "leave"), ends("A"))},
		{"a server that has left makes no new cluster", all(start("C", 4, "--server", "--bootstrap-expect", "1"),
			warned("--bootstrap-expect after a leave", "holdfast agent --server --bootstrap-expect 1", "C", "--bootstrap-expect are ignored", "holdfast recover"))},
	}}}
}

// WriteTable writes the wrong turns as Markdown.
func WriteTable(out io.Writer, turns []Turn) error {
	t := figures.Table{Heads: []string{"wrong turn", "typed", "answer"}}
	for _, turn := range turns {
		t.Add(turn.Name, figures.Code(turn.Typed), figures.Code(turn.Said))
	}
	return t.WriteMarkdown(out)
}
