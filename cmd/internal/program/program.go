package program

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/urfave/cli/v3"
)

// Exit codes.
const (
	ExitSuccess = 0
	ExitFailed  = 1
	ExitUsage   = 2
)

// UsageError reports an invalid command line. It results in the exit code ExitUsage.
type UsageError struct {
	Text string // message without the program name
}

// Error implements error.
func (e *UsageError) Error() string { return e.Text }

// Usage returns a UsageError that includes the command's name and refers to its help.
func Usage(cmd *cli.Command, format string, args ...any) error {
	return UsageOf(cmd.Path(), format, args...)
}

// UsageOf is like Usage for the command with the given path, which starts with the program name.
func UsageOf(path []string, format string, args ...any) error {
	what := "command line"
	if len(path) > 1 {
		what = strings.Join(path[1:], " ") + ": " + what
	}
	return &UsageError{Text: fmt.Sprintf("%s: %s; see \"%s --help\"", what, fmt.Sprintf(format, args...), strings.Join(path, " "))}
}

// CommandName returns the full name of a command without the program name.
func CommandName(cmd *cli.Command) string {
	return strings.TrimPrefix(strings.TrimPrefix(cmd.FullName(), cmd.Root().Name), " ")
}

// PlainError is an error that is printed verbatim, without the program name.
type PlainError struct {
	Text string // if empty, nothing is printed
	Code int    // exit code
	Err  error  // the cause, or nil
}

// Unwrap returns the cause.
func (e *PlainError) Unwrap() error { return e.Err }

// Error implements error.
func (e *PlainError) Error() string { return e.Text }

// Main calls run and exits with its result. SIGINT or SIGTERM cancels ctx, and a second signal terminates the process
// immediately.
func Main(run func(ctx context.Context, args []string, stdout, stderr io.Writer) int) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	os.Exit(run(ctx, os.Args, os.Stdout, os.Stderr))
}

// Run executes a command line, prints any error to app.ErrWriter, and returns the exit code.
func Run(ctx context.Context, app *cli.Command, args []string) int {
	failure := Execute(ctx, app, args)
	if failure == nil {
		return ExitSuccess
	}
	if failure.Text != "" {
		fmt.Fprintln(app.ErrWriter, failure.Text)
	}
	return failure.Code
}

// Execute runs a command line. It returns nil on success, and otherwise the error message and exit code.
func Execute(ctx context.Context, app *cli.Command, args []string) *PlainError {
	applyCommonSettings(app)
	err := app.Run(ctx, args)
	if err == nil {
		return nil
	}
	if plain, ok := errors.AsType[*PlainError](err); ok {
		return plain
	}

	// Errors that do not come from an action come from the flag library, for example for an invalid value in the
	// environment. Treat them as usage errors.
	var fromAction *actionError
	var fromUsage *UsageError
	if !errors.As(err, &fromAction) && !errors.As(err, &fromUsage) {
		err = Usage(app, "%v", err)
	}
	failure := &PlainError{Text: fmt.Sprintf("%s %v", app.Name, err), Code: ExitFailed, Err: err}
	if errors.As(err, &fromUsage) {
		failure.Code = ExitUsage
	}
	return failure
}

// actionError marks an error returned by a command's action.
type actionError struct{ error }

func (e *actionError) Unwrap() error { return e.error }

// applyCommonSettings applies the common settings to every command, because the library does not propagate them to
// subcommands.
func applyCommonSettings(app *cli.Command) {
	app.Version = Version
	app.HideHelpCommand = app.Command("help") != nil
	// Prevent the library from calling os.Exit.
	app.ExitErrHandler = func(context.Context, *cli.Command, error) {}
	cli.VersionPrinter = func(cmd *cli.Command) { _ = PrintVersion(cmd.Root().Writer, cmd.Root().Name) }
	_ = app.Walk(func(cmd *cli.Command) error {
		if cmd.Action == nil {
			cmd.Action = runGroup
		}
		cmd.Action = markErrors(cmd.Action)
		cmd.OnUsageError = func(_ context.Context, cmd *cli.Command, err error, _ bool) error {
			_, misspelled, _ := strings.Cut(err.Error(), "flag provided but not defined: -")
			names := FlagNames(append(cmd.Root().Flags, cmd.Flags...))
			return Usage(cmd, "%v%s", err, DidYouMean("--", misspelled, names))
		}
		return nil
	})
}

func markErrors(action cli.ActionFunc) cli.ActionFunc {
	return func(ctx context.Context, cmd *cli.Command) error {
		if err := action(ctx, cmd); err != nil {
			return &actionError{error: err}
		}
		return nil
	}
}

// runGroup is the action of a command that only has subcommands. It reports a missing or unknown subcommand.
func runGroup(_ context.Context, cmd *cli.Command) error {
	if !cmd.Args().Present() {
		return Usage(cmd, "no command specified")
	}
	return UnknownCommand(cmd, cmd, cmd.Args().First())
}

// destructive lists the names of commands that delete data, members or access. They are never suggested for an unknown
// command, because a user who meant something else might follow the suggestion.
var destructive = []string{
	"leave", "force-leave", "remove", "delete", "del", "rm", "rmdir", "revoke", "disable", "restore", "recover", "import",
}

// UnknownCommand returns the usage error for an unknown subcommand of group.
func UnknownCommand(cmd, group *cli.Command, name string) error {
	var names []string
	for _, c := range group.Commands {
		if !c.Hidden && !slices.Contains(destructive, c.Name) {
			names = append(names, c.Name)
		}
	}
	return Usage(cmd, "unknown command %q%s", name, DidYouMean("", name, names))
}

// Arguments returns the command's arguments, or an error unless their number is between minimum and maximum. A negative
// maximum means no limit. names describes the required arguments in error messages.
func Arguments(cmd *cli.Command, minimum, maximum int, names ...string) ([]string, error) {
	args := cmd.Args().Slice()
	if len(args) < minimum {
		return nil, Usage(cmd, "%s is missing", names[len(args)])
	}
	if maximum >= 0 && len(args) > maximum {
		return nil, Usage(cmd, "unexpected argument %q", args[maximum])
	}
	return args, nil
}

// FlagNames returns the names and aliases of the flags.
func FlagNames(flags []cli.Flag) (names []string) {
	for _, f := range flags {
		names = append(names, f.Names()...)
	}
	return names
}
