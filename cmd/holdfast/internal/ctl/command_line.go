package ctl

import (
	"fmt"
	"path/filepath"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/internal/render"

	"github.com/urfave/cli/v3"
)

// commandLine builds a command for the operator to run next.
type commandLine struct {
	cmd   *cli.Command
	name  string
	words []string
	key   []string // the positional argument, if there is one
}

// newCommandLine starts a command that is sent to the same cluster as cmd. Revisions mean something else in another
// one. The command includes no password or token.
func newCommandLine(cmd *cli.Command, name string) *commandLine {
	line := &commandLine{cmd: cmd, name: name, words: []string{"holdfast " + name + tlsFlags(cmd) + fileFlag(cmd, "password-file")}}
	// The environment may not outlive cmd.
	if endpoints := strings.Join(withImpliedTLS(cmd, cmd.StringSlice("endpoints")), ","); endpoints != "" {
		line.add("endpoints", endpoints)
	}
	if user, _, _ := strings.Cut(cmd.String("username"), ":"); cmdline.HasFlag(cmd, "username") {
		line.add("username", user)
	}
	return line
}

// add adds a flag with a value.
func (l *commandLine) add(name string, value any) *commandLine {
	text := cmdline.QuoteFlagValue(name, fmt.Sprint(value))
	separator := " "
	if strings.HasPrefix(text, "--") {
		separator = "="
	}
	l.words = append(l.words, "--"+name+separator+render.ShellWord(text))
	return l
}

// copy adds those of the named flags that the current command has.
func (l *commandLine) copy(names ...string) *commandLine {
	for _, name := range names {
		if !l.cmd.IsSet(name) {
			continue
		}
		switch value := l.cmd.Value(name).(type) {
		case bool:
			if value {
				l.enable(name)
			}
		case []string:
			for _, entry := range value {
				l.add(name, entry)
			}
		default:
			l.add(name, value)
		}
	}
	return l
}

// keys adds a key or a prefix, unless it is empty, and the patterns of the current command.
func (l *commandLine) keys(key string, isPrefix bool) *commandLine {
	if key == "" {
		return l.copy("match")
	}
	if isPrefix {
		l.enable("prefix")
	}
	switch key = cmdline.QuoteKey(l.name, key); {
	case key == "-":
		l.key = []string{key}
	case strings.HasPrefix(key, "-"):
		l.key = []string{"--", render.ShellWord(key)}
	default:
		l.words = append(l.words, render.ShellWord(key))
	}
	return l.copy("match")
}

// enable adds a boolean flag.
func (l *commandLine) enable(name string) *commandLine {
	l.words = append(l.words, "--"+name)
	return l
}

func (l *commandLine) String() string { return strings.Join(append(l.words, l.key...), " ") }

// tlsFlags repeats the TLS flags of the current command, each preceded by a space.
func tlsFlags(cmd *cli.Command) (flags string) {
	for _, f := range cmdline.ClientTLSFlags() {
		flags += fileFlag(cmd, f.Names()[0])
	}
	return flags
}

// fileFlag repeats a flag of the current command, preceded by a space and with an absolute path. It returns "" if the flag
// was not specified.
func fileFlag(cmd *cli.Command, name string) string {
	path := cmd.String(name)
	if !cmdline.HasFlag(cmd, name) || path == "" {
		return ""
	}
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	return " --" + name + " " + render.ShellWord(path)
}
