package cmdline

import (
	"cmp"
	"os"
	"path/filepath"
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
	Command *cli.Command        // the innermost command
	path    []string            // command path, excluding the program name
	flags   map[string][]string // values of each flag, keyed by primary name
	// Unknown lists the undefined flags passed to "holdfast agent". They may be etcd flags.
	Unknown []UnknownFlag
	// repeated lists the flags whose earlier values were overridden.
	repeated []string
	// ForAgent is set if an etcd flag precedes the command, as in an etcd unit file in which only the program name was
	// changed.
	ForAgent bool
	// AsEtcd is set if the program was started under the name etcd. The command then defaults to the agent.
	AsEtcd bool
	// Undefined is the first command or flag that is not defined, if any. A flag includes its dashes.
	Undefined string
	// Misplaced is the usage error for a flag that the library would accept in its position. The command must not run.
	Misplaced error
	// intended is the path of the command to which an undefined flag belongs. The flag may precede that command.
	intended []string
	// maybeValue is set if an undefined flag is in the position of the VALUE operand.
	maybeValue bool
	// valueless is the first flag whose value a script has left out, if any.
	valueless string
	// completesOperands is set if shell completion is requested after an operand.
	completesOperands bool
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

// FlagValues returns the value of each occurrence of a flag on the command line, before it is split into a list.
func FlagValues(cmd *cli.Command, name string) []string { return Of(cmd).flags[name] }

// last returns the last value of a flag on the command line.
func (l *Line) last(name string) (value string, given bool) {
	values := l.flags[name]
	if len(values) == 0 {
		return "", false
	}
	return values[len(values)-1], true
}

// flagSyntax matches an argument that can be a flag. Its groups are the name, "=" and the value.
var flagSyntax = regexp.MustCompile(`^--?([A-Za-z][\w.-]*)(?:(=)((?s).*))?$`)

// Scan records the command line in app and rewrites it as "COMMAND FLAGS -- OPERANDS", because the library would treat
// any operand that begins with a dash as a flag. It also decodes printed names; see names.go. An invalid command line is
// left for the library to report.
func Scan(app *cli.Command, args []string) []string {
	line := &Line{
		Command: app,
		flags:   map[string][]string{},
		AsEtcd:  strings.TrimSuffix(filepath.Base(args[0]), ".exe") == "etcd",
	}
	if line.AsEtcd && (len(args) == 1 || strings.HasPrefix(args[1], "-")) {
		args = slices.Concat(args[:1], []string{AgentCommand}, args[1:])
	}
	app.Metadata = map[string]any{lineKey: line}
	s := &scanner{app: app, line: line, rest: args[1:]}
	valid := true
	for valid && len(s.rest) > 0 {
		valid = s.scanArgument()
	}
	if s.unknownCommand != "" && slices.ContainsFunc(args, isHelpFlag) {
		// With --help, the library would ignore the command and succeed. Without the other arguments, nothing can run.
		return slices.Concat(args[:1], line.path, []string{s.unknownCommand})
	}
	if args[len(args)-1] == completionFlag {
		line.completesOperands = len(s.operands) > 0
		return args
	}
	line.Misplaced = cmp.Or(s.checkInformational(args[1:], valid), s.checkProgramArguments(s.programArgs))

	lacksSubcommand := len(line.Command.Commands) > 0
	guessedWrong := s.guessedValue && len(s.operands) > 2 // more than KEY and VALUE
	if !valid || lacksSubcommand || guessedWrong {
		return args
	}
	unquoteOperands(line.Command, s.operands)
	if len(s.operands) > 0 {
		s.flags = append(s.flags, "--")
	}
	return slices.Concat(args[:1], line.path, s.flags, s.operands)
}

// scanner sorts the arguments of a command line into commands, flags and operands.
type scanner struct {
	app            *cli.Command
	line           *Line
	rest           []string // arguments that have not been scanned yet
	flags          []string
	operands       []string
	guessedValue   bool // an unknown flag was interpreted as the VALUE operand
	unknownCommand string
	programArgs    []string // the operands after another program's name, unless that follows "--"
}

// next consumes and returns the next argument.
func (s *scanner) next() string {
	arg := s.rest[0]
	s.rest = s.rest[1:]
	return arg
}

// takeRestAsOperands consumes all remaining arguments as operands.
func (s *scanner) takeRestAsOperands() {
	s.operands = append(s.operands, s.rest...)
	s.rest = nil
}

// scanArgument consumes the next subcommand, flag or operand. It returns false if the command line is invalid.
func (s *scanner) scanArgument() (valid bool) {
	cmd := s.line.Command
	arg := s.next()
	if sub := cmd.Command(arg); sub != nil {
		if i := slices.Index(sub.Aliases, arg); i >= 0 && sub.Category == CategoryKeys {
			// Messages use the name that was typed, because etcdctl's names differ between v2 and v3.
			sub.Aliases[i] = sub.Name
			sub.Name = arg
		}
		s.line.Command = sub
		s.line.path = append(s.line.path, sub.Name)
		return true
	}

	looksLikeFlag := flagSyntax.MatchString(arg)
	if arg == "--" && len(cmd.Commands) > 0 && !slices.ContainsFunc(slices.Concat(s.flags, s.rest), isHelpFlag) {
		return true // the library would run the subcommand, so it must be scanned
	}
	if !looksLikeFlag && len(cmd.Commands) > 0 {
		s.line.Undefined = strings.Join(append(slices.Clone(s.line.path), arg), " ")
		if s.line.Undefined != "completion" { // the library adds that command later
			s.unknownCommand = arg
		}
		return false
	}
	if arg == "--" {
		s.takeRestAsOperands()
		return true
	}

	// A command that runs another program accepts flags only before its first StopOnNthArg operands.
	runsProgram := cmd.StopOnNthArg != nil && arg != "--status" && !s.line.showsLockStatus()
	flagsEnded := runsProgram && len(s.operands) >= *cmd.StopOnNthArg
	if looksLikeFlag && !flagsEnded {
		return s.scanFlag(arg)
	}
	s.operands = append(s.operands, arg)
	if flagsEnded {
		if !looksLikeFlag { // otherwise the command reports that the program is missing
			s.programArgs = s.rest
		}
		s.takeRestAsOperands()
	}
	return true
}

// scanFlag handles an argument that matches flagSyntax, and consumes the flag's value if that is a separate argument.
// It returns false if the command line is invalid.
func (s *scanner) scanFlag(arg string) (valid bool) {
	match := flagSyntax.FindStringSubmatch(arg)
	name := match[1]
	hasValue := match[2] != ""
	value := match[3]

	cmd := s.line.Command
	known := slices.Concat(cmd.Flags, s.app.Flags, []cli.Flag{cli.HelpFlag})
	if i := slices.IndexFunc(known, func(f cli.Flag) bool { return slices.Contains(f.Names(), name) }); i >= 0 {
		s.flags = append(s.flags, arg)
		return s.scanKnownFlag(known[i], value, hasValue, known)
	}

	flag := etcdctlFlag(arg, name)
	path := s.intendedPath()
	isEtcdctlFlag := etcdctlFlagAdvice(s.app, path, flag) != ""
	expectsValue := strings.HasSuffix(cmd.ArgsUsage, "KEY [VALUE]") && len(s.operands) == 1
	if s.line.Undefined == "" {
		s.line.Undefined = flag
		s.line.intended = path
		s.line.maybeValue = expectsValue && len(s.rest) == 0
	}
	switch {
	case len(cmd.Commands) > 0:
		forClient := isEtcdctlFlag && len(path) > 0 && path[0] != AgentCommand // both programs have --debug, for example
		s.line.ForAgent = cmd == s.app && !forClient && slices.Contains(slices.Concat(SharedWithEtcd, EtcdOnlyFlags()), name)
		return false
	case cmd.Name == AgentCommand: // may be one of etcd's flags
		if !hasValue {
			value = s.unknownFlagValue()
		}
		s.line.recordUnknown(name, value)
	case expectsValue && !isEtcdctlFlag && program.Nearest(name, program.FlagNames(known)) == "": // not a misspelled flag
		s.operands = append(s.operands, arg)
		s.guessedValue = true
	default: // the library reports the unknown flag
		s.flags = append(s.flags, arg)
	}
	return true
}

// intendedPath returns the path of the current command, followed by the subcommands in the remaining arguments. It is a
// guess, because it cannot tell a subcommand from the value of a flag.
func (s *scanner) intendedPath() []string {
	path := slices.Clone(s.line.path)
	cmd := s.line.Command
	for _, arg := range s.rest {
		if sub := cmd.Command(arg); sub != nil {
			cmd = sub
			path = append(path, arg)
		}
	}
	return path
}

// scanKnownFlag records a defined flag. If the flag needs a value and had none after "=", it consumes the next argument.
// It returns false if that argument is missing. known lists the command's flags.
func (s *scanner) scanKnownFlag(flag cli.Flag, value string, hasValue bool, known []cli.Flag) (valid bool) {
	documented, ok := flag.(cli.DocGenerationFlag)
	takesValue := ok && documented.TakesValue()
	if takesValue && !hasValue {
		if len(s.rest) == 0 {
			return false
		}
		value = s.next()
		s.flags = append(s.flags, value)
	}
	if takesValue && slices.Contains(nameFlags, flag.Names()[0]) {
		last := &s.flags[len(s.flags)-1] // ends with the value in both forms of a flag
		name := unquoteName(value, flag.Names()[0] == "username")
		*last, value = strings.TrimSuffix(*last, value)+name, name
	}

	// With an unset variable, a flag would swallow the next one, such as --dry-run, and a boolean would be true.
	next, _, _ := strings.Cut(value, "=")
	swallowsFlag := takesValue && !hasValue && strings.HasPrefix(next, "--") && slices.Contains(program.FlagNames(known), next[2:])
	if swallowsFlag || (!takesValue && hasValue && value == "") {
		s.line.valueless = cmp.Or(s.line.valueless, flag.Names()[0])
	}

	multi, ok := flag.(cli.DocGenerationMultiValueFlag)
	accumulates := ok && multi.IsMultiValueFlag()
	s.line.record(flag.Names()[0], value, accumulates)
	return true
}

// unknownFlagValue consumes and returns the next argument as the value of an unknown flag. If no value follows, the
// flag is assumed to be a boolean.
func (s *scanner) unknownFlagValue() string {
	if len(s.rest) == 0 || flagSyntax.MatchString(s.rest[0]) {
		return "true"
	}
	return s.next()
}

// record stores the value of a flag. If this overrides a different value, the flag is noted for a warning, unless its
// values accumulate.
func (l *Line) record(name, value string, accumulates bool) {
	before, ok := l.last(name)
	changed := ok && before != value
	if changed && !accumulates && !slices.Contains(l.repeated, name) {
		l.repeated = append(l.repeated, name)
	}
	l.flags[name] = append(l.flags[name], value)
}

// recordUnknown records a flag that the daemon does not define, replacing any earlier occurrence.
func (l *Line) recordUnknown(name, value string) {
	l.record(name, value, false /* accumulates */)
	l.Unknown = slices.DeleteFunc(l.Unknown, func(f UnknownFlag) bool { return f.Name == name })
	l.Unknown = append(l.Unknown, UnknownFlag{Name: name, Value: value})
}

// textCommands lists the commands without JSON output. They print a log, a prompt, or another program's output.
var textCommands = []string{AgentCommand, "exec-watch", "lock", "recover", "wal inspect", "help"}

func (l *Line) printsText() bool {
	if l.showsLockStatus() {
		return false
	}
	return slices.Contains(textCommands, strings.Join(l.path, " "))
}

// showsLockStatus reports whether the command is "lock --status", which unlike "lock" runs no other program.
func (l *Line) showsLockStatus() bool {
	_, hasFlag := l.flags["status"]
	return hasFlag && l.Command.Name == "lock"
}

// WantsJSON reports whether JSON output was requested. It works even if the command line is invalid.
func (l *Line) WantsJSON() bool {
	format, given := l.last("output")
	if !given {
		format = os.Getenv(EnvName("output"))
	}
	value, given := l.last("json")
	on, _ := strconv.ParseBool(value) // the flag parser reports an invalid value
	hasJSONFlag := given && (on || value == "")
	requested := format == FormatJSON || hasJSONFlag
	return !l.printsText() && requested
}

// WarnRepeated warns about the flags whose earlier values were overridden.
func (l *Line) WarnRepeated() {
	for _, name := range l.repeated {
		Warn(l.Command, "--%s was specified more than once; only the last value is used", name)
	}
}

// Check rejects the global flags that the command does not use, and warns about repeated flags.
func (l *Line) Check() error {
	if l.valueless != "" && l.Command.Name != AgentCommand {
		return program.Usage(l.Command, "the value of --%s is missing", l.valueless)
	}
	cmd := l.Command
	if cmd.Name != AgentCommand { // the agent first reads its configuration file, which may select the log format
		l.WarnRepeated()
	}
	category := "" // of the top-level command
	if len(l.path) > 0 {
		category = cmd.Root().Command(l.path[0]).Category
	}
	if l.printsText() {
		if err := RejectFlags(cmd, "output", "json"); err != nil {
			return err
		}
	}
	isKeyCommand := slices.Contains([]string{CategoryKeys, CategoryV2, CategoryWatch}, category)
	if format, _ := l.last("output"); format == FormatExtended && !isKeyCommand {
		return program.Usage(cmd, "--output extended only applies to key commands; use simple or json")
	}
	if category == CategoryLocal || category == CategoryServer {
		return RejectFlags(cmd, "endpoints", "timeout", "api")
	}
	isTableBackup := category == CategoryCompatibility && (l.path[0] == "backup" || l.path[0] == "restore")
	if category == CategoryBackup || isTableBackup { // --api must not appear to limit these commands to one key space
		return RejectFlags(cmd, "api")
	}
	return nil
}

// RejectFlags returns an error if any of the named global flags is set on the command line. The corresponding
// environment variables are allowed, because they may be intended for other commands.
func RejectFlags(cmd *cli.Command, names ...string) error {
	if slices.Contains(names, "endpoints") { // the command sends no requests, so it needs no credentials either
		for _, f := range slices.Concat(credentialFlags(), ClientTLSFlags()) {
			name := f.Names()[0]
			isOwnFlag := slices.Contains(program.FlagNames(cmd.Flags), name)
			if !isOwnFlag {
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

// AgentCommand is the name of the command that runs a node.
const AgentCommand = "agent"
