package cmdline

import (
	"os"
	"regexp"
	"slices"
	"strings"

	"holdfast/cmd/internal/program"

	"github.com/urfave/cli/v3"
)

// completionFlag is the last argument when a shell requests completions.
const completionFlag = "--generate-shell-completion"

// isFlag reports whether an argument is one of the spellings of a flag.
func isFlag(arg string, flag cli.Flag) bool {
	match := flagSyntax.FindStringSubmatch(arg)
	return match != nil && slices.Contains(flag.Names(), match[1])
}

func isHelpFlag(arg string) bool { return isFlag(arg, cli.HelpFlag) }

// checkInformational returns an error if the library would print the help or the version and succeed, although the command line
// also has work to do. A script could not tell that from a successful write. args excludes the program name.
func (s *scanner) checkInformational(args []string, valid bool) error {
	cmd := s.line.Command
	_, hasHelp := s.line.flags[cli.HelpFlag.Names()[0]]
	undefined := s.line.Undefined
	switch {
	case cmd == s.app && isFlag(undefined, cli.VersionFlag) && len(s.rest) > 0:
		return s.usage("%s must be the last argument, and cannot be combined with a command", undefined)
	case !hasHelp || cmd.Name == "help" || undefined == "completion":
		return nil
	case len(s.operands) > 0:
		return s.usage(`%s cannot be combined with arguments; if it is an argument itself, put "--" before the arguments`,
			args[slices.IndexFunc(args, isHelpFlag)])
	case !valid && len(s.rest) > 0:
		return s.usage("%s is not a flag of this command", undefined)
	}
	return nil
}

// address matches a URL or a host with a port.
var address = regexp.MustCompile(`^https?://|^[^/]+:\d+(,|$)`)

// checkProgramArguments returns an error if the arguments of another program, which do not follow "--", include a flag that
// would select the cluster or the key space. etcdctl takes such a flag for itself, so it may be meant for either program. All
// other flags belong to the program, as in "lock NAME make -C DIRECTORY".
func (s *scanner) checkProgramArguments(args []string) error {
	for i, arg := range args {
		if arg == "--" {
			break
		}
		match := flagSyntax.FindStringSubmatch(arg)
		if match == nil {
			continue
		}
		name, value := match[1], match[3]
		if match[2] == "" && i+1 < len(args) {
			value = args[i+1]
		}
		var ambiguous bool
		switch name {
		case "endpoints", "endpoint", "peers":
			ambiguous = !s.line.selects("endpoints", value)
		case "C":
			ambiguous = address.MatchString(value) && !s.line.selects("endpoints", value)
		case "api":
			ambiguous = (value == APIv2 || value == APIv3) && !s.line.selects("api", value)
		case "discovery-srv":
			ambiguous = true
		}
		if ambiguous {
			flag, _, _ := strings.Cut(arg, "=") // the value may contain a password
			return s.usage(`%s follows COMMAND, so it is ambiguous; move it before %q, or put "--" before COMMAND if it is that command's flag`,
				flag, s.line.Command.Name)
		}
	}
	return nil
}

// selects reports whether the command line or the environment already sets a global flag to exactly this value.
func (l *Line) selects(flag, value string) bool {
	if values, ok := l.flags[flag]; ok {
		return slices.Equal(values, []string{value})
	}
	return value != "" && os.Getenv(EnvName(flag)) == value
}

// usage returns a usage error for the current command, which the library has not linked to its parents yet.
func (s *scanner) usage(format string, args ...any) error {
	return program.UsageOf(append([]string{s.app.Name}, s.line.path...), format, args...)
}

// CheckCompletion returns an error if the command line has requested completions after an operand. The shell ignores that
// error, but a script whose last argument happens to be the flag must not see a success.
func (l *Line) CheckCompletion() error {
	if !l.completesOperands {
		return nil
	}
	return program.Usage(l.Command, "%s is reserved for shell completion, so the command was not run", completionFlag)
}
