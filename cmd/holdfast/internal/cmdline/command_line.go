package cmdline

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"holdfast/cmd/internal/program"

	"github.com/urfave/cli/v3"
)

// Line records which flags were set on the command line rather than in the environment, which the flag library does not
// track.
type Line struct {
	Command *cli.Command      // the innermost command
	path    []string          // command path, excluding the program name
	flags   map[string]string // last value of each flag, keyed by primary name
	// Unknown lists the undefined flags passed to "holdfast agent". They may be etcd flags.
	Unknown []UnknownFlag
	// repeated lists the flags whose earlier values were overridden.
	repeated []string
	// ForAgent is set if an etcd flag precedes the command, as in an etcd unit file in which only the program name was
	// changed.
	ForAgent bool
}

// UnknownFlag is a flag that the command does not define.
type UnknownFlag struct{ Name, Value string }

// lineKey is the key of the *Line in the root command's metadata.
const lineKey = "command line"

// Of returns the command line that [Scan] recorded.
func Of(cmd *cli.Command) *Line { return cmd.Root().Metadata[lineKey].(*Line) }

// HasFlag reports whether a flag is set on the command line.
func HasFlag(cmd *cli.Command, name string) bool {
	_, ok := Of(cmd).flags[name]
	return ok
}

// flagSyntax matches an argument that can be a flag. Its groups are the name, "=" and the value.
var flagSyntax = regexp.MustCompile(`^--?([A-Za-z][\w.-]*)(?:(=)((?s).*))?$`)

// Scan records the command line in app and rewrites it as "COMMAND FLAGS -- OPERANDS", because the library would treat
// any operand that begins with a dash as a flag. An invalid command line is returned unchanged, for the library to
// report.
func Scan(app *cli.Command, args []string) []string {
	line := &Line{Command: app, flags: map[string]string{}}
	app.Metadata = map[string]any{lineKey: line}
	var flags, operands []string
	guessed := false // an unknown flag was interpreted as VALUE
	for rest := args[1:]; len(rest) > 0; {
		cmd, arg := line.Command, rest[0]
		rest = rest[1:]
		if sub := cmd.Command(arg); sub != nil {
			line.Command = sub
			line.path = append(line.path, sub.Name)
			continue
		}
		match := flagSyntax.FindStringSubmatch(arg)
		if match == nil && len(cmd.Commands) > 0 {
			return args
		}
		if arg == "--" {
			operands = append(operands, rest...)
			break
		}
		flagsEnded := cmd.StopOnNthArg != nil && len(operands) >= *cmd.StopOnNthArg
		if match == nil || flagsEnded {
			operands = append(operands, arg)
			if cmd.StopOnNthArg != nil && len(operands) > *cmd.StopOnNthArg {
				operands = append(operands, rest...)
				break
			}
			continue
		}
		name := match[1]
		hasValue := match[2] != ""
		value := match[3]
		known := slices.Concat(cmd.Flags, app.Flags, []cli.Flag{cli.HelpFlag})
		i := slices.IndexFunc(known, func(f cli.Flag) bool { return slices.Contains(f.Names(), name) })
		switch {
		case i < 0 && len(cmd.Commands) > 0:
			line.ForAgent = cmd == app && slices.Contains(slices.Concat(SharedWithEtcd, EtcdOnlyFlags()), name)
			return args
		case i >= 0:
			flags = append(flags, arg)
			if f, ok := known[i].(cli.DocGenerationFlag); ok && f.TakesValue() && !hasValue {
				if len(rest) == 0 {
					return args
				}
				value = rest[0]
				flags = append(flags, rest[0])
				rest = rest[1:]
			}
			multi, ok := known[i].(cli.DocGenerationMultiValueFlag)
			line.record(known[i].Names()[0], value, ok && multi.IsMultiValueFlag())
		case cmd.Name == AgentCommand:
			if !hasValue {
				value = "true"
				if len(rest) > 0 && !flagSyntax.MatchString(rest[0]) {
					value, rest = rest[0], rest[1:]
				}
			}
			line.record(name, value, false /* accumulates */)
			line.Unknown = append(slices.DeleteFunc(line.Unknown, func(f UnknownFlag) bool { return f.Name == name }),
				UnknownFlag{Name: name, Value: value})
		case strings.HasSuffix(cmd.ArgsUsage, "KEY [VALUE]") && len(operands) == 1 &&
			program.Nearest(name, program.FlagNames(known)) == "":
			operands = append(operands, arg)
			guessed = true
		default:
			flags = append(flags, arg)
		}
	}
	lacksSubcommand := len(line.Command.Commands) > 0
	guessedWrong := guessed && len(operands) > 2 // more than KEY and VALUE
	completing := args[len(args)-1] == "--generate-shell-completion"
	if lacksSubcommand || guessedWrong || completing {
		return args
	}
	if len(operands) > 0 {
		flags = append(flags, "--")
	}
	return slices.Concat(args[:1], line.path, flags, operands)
}

func (l *Line) record(name, value string, accumulates bool) {
	before, ok := l.flags[name]
	changed := ok && before != value
	if changed && !accumulates && !slices.Contains(l.repeated, name) {
		l.repeated = append(l.repeated, name)
	}
	l.flags[name] = value
}

// textCommands lists the commands without JSON output. They print a log, a prompt, or another program's output.
var textCommands = []string{AgentCommand, "exec-watch", "lock", "recover", "wal inspect", "help"}

func (l *Line) printsText() bool {
	return slices.Contains(textCommands, strings.Join(l.path, " "))
}

// WantsJSON reports whether JSON output was requested. It works even if the command line is invalid.
func (l *Line) WantsJSON() bool {
	format, given := l.flags["output"]
	if !given {
		format = os.Getenv(EnvName("output"))
	}
	value, given := l.flags["json"]
	on, _ := strconv.ParseBool(value) // the flag parser reports an invalid value
	hasJSONFlag := given && (on || value == "")
	requested := format == FormatJSON || hasJSONFlag
	return !l.printsText() && requested
}

// Check rejects the global flags that the command does not use, and warns about repeated flags.
func (l *Line) Check() error {
	cmd := l.Command
	for _, name := range l.repeated {
		Warn(cmd, "--%s was specified more than once; only the last value is used", name)
	}
	category := ""
	if len(l.path) > 0 {
		category = cmd.Root().Command(l.path[0]).Category
	}
	if l.printsText() {
		if err := RejectFlags(cmd, "output", "json"); err != nil {
			return err
		}
	}
	if l.flags["output"] == FormatExtended &&
		!slices.Contains([]string{CategoryKeys, CategoryConditional, CategoryWatch}, category) {
		return program.Usage(cmd, "--output extended only applies to key commands; use simple or json")
	}
	if category == CategoryLocal || category == CategoryServer {
		return RejectFlags(cmd, "endpoints", "timeout")
	}
	return nil
}

// RejectFlags returns an error if any of the named global flags is set on the command line. The corresponding
// environment variables are allowed, because they may be intended for other commands.
func RejectFlags(cmd *cli.Command, names ...string) error {
	if slices.Contains(names, "endpoints") { // the command sends no requests
		for _, f := range slices.Concat(credentialFlags(), ClientTLSFlags()) {
			if name := f.Names()[0]; !slices.Contains(program.FlagNames(cmd.Flags), name) {
				names = append(names, name)
			}
		}
	}
	for _, name := range names {
		if HasFlag(cmd, name) {
			return program.Usage(cmd, "--%s does not apply to this command", name)
		}
	}
	return nil
}

// Warn prints a line to standard error, prefixed with the command name.
func Warn(cmd *cli.Command, format string, args ...any) {
	fmt.Fprintf(cmd.Root().ErrWriter, "%s: %s\n", cmd.FullName(), fmt.Sprintf(format, args...))
}

// AgentCommand is the name of the command that runs a node.
const AgentCommand = "agent"
