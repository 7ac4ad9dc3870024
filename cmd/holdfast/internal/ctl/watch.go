package ctl

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"strings"
	"syscall"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/client"

	"github.com/urfave/cli/v3"
)

func afterIndexFlag() cli.Flag {
	return &cmdline.NumberFlag{
		Name: "after-index", Config: cmdline.ParseNumber, Local: true,
		Usage: "start after this store `INDEX`; 0 watches only new events",
	}
}

func watchCommand() *cli.Command {
	return &cli.Command{
		Name: "watch", Category: cmdline.CategoryWatch,
		Usage: "wait for a key to change and print the new value", ArgsUsage: "KEY",
		Description: "With --recursive or --prefix, each value is preceded by a line \"[ACTION] KEY\".\n" +
			"Directory events are printed only in JSON output. With --v3, --after-index is a revision.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "forever", Aliases: []string{"f"}, Usage: "keep watching until interrupted", Local: true},
			afterIndexFlag(),
			recursiveFlag("also watch all keys under KEY"),
		},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			args, err := program.Arguments(cmd, 1, 1, "KEY")
			if err != nil {
				return err
			}
			return follow(ctx, cmd, args[0], func(event client.Result) (more bool, err error) {
				printed, err := printEvent(cmd, event)
				return !printed || cmd.Bool("forever"), err
			})
		},
	}
}

// printEvent prints an event. Directory events are printed only in JSON format.
func printEvent(cmd *cli.Command, event client.Result) (printed bool, err error) {
	out := cmd.Root().Writer
	format := outputFormat(cmd)
	if format == cmdline.FormatJSON {
		return true, printRaw(out, event.Raw)
	}
	if event.Node.Dir {
		return false, nil
	}
	if cmd.Bool("recursive") {
		if err := write(out, fmt.Appendf(nil, "[%s] %s\n", event.Action, event.Node.Key)); err != nil {
			return false, err
		}
	}
	return true, printResult(out, event, format)
}

// follow calls handle with each event of a key until handle returns false or an error. It returns nil on SIGINT.
func follow(ctx context.Context, cmd *cli.Command, key string, handle func(client.Result) (more bool, err error)) error {
	c, err := newClient(cmd)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt)
	defer stop()
	watcher := c.Watch(key, cmd.Bool("recursive"), cmd.Uint64("after-index"))
	for {
		event, err := watcher.Next(ctx)
		if errors.Is(err, context.Canceled) {
			return nil
		}
		if err != nil {
			return requestError(program.CommandName(cmd)+" "+client.CleanKey(key), c, err)
		}
		if more, err := handle(event); err != nil || !more {
			return err
		}
	}
}

func execWatchCommand() *cli.Command {
	flagsEndAtKey := 1
	return &cli.Command{
		Name: "exec-watch", Category: cmdline.CategoryWatch,
		Usage:     "run a command each time a key changes",
		ArgsUsage: "KEY [--] COMMAND [ARGUMENT...]",
		Description: "The event is passed in the environment variables ETCD_WATCH_ACTION, ETCD_WATCH_KEY,\n" +
			"ETCD_WATCH_VALUE and ETCD_WATCH_MODIFIED_INDEX, which are also set with the prefix\n" +
			"HOLDFAST_WATCH_. Commands run sequentially, in event order. If a command fails, the\n" +
			"error is printed and the watch continues.",
		StopOnNthArg: &flagsEndAtKey,
		Flags: []cli.Flag{
			afterIndexFlag(),
			recursiveFlag("also watch all keys under KEY"),
		},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			key, command, err := nameAndCommand(cmd, "KEY")
			if err != nil {
				return err
			}
			return follow(ctx, cmd, key, func(event client.Result) (bool, error) {
				if event.Node.Dir {
					fmt.Fprintf(cmd.Root().ErrWriter, "Ignored dir %s change\n", event.Node.Key)
					return true, nil
				}
				return true, runForEvent(ctx, cmd, command, event)
			})
		},
	}
}

// nameAndCommand returns the first argument and the command line that follows it. what names the first argument in
// errors.
func nameAndCommand(cmd *cli.Command, what string) (name string, command []string, _ error) {
	args, err := program.Arguments(cmd, 1, -1, what)
	if err != nil {
		return "", nil, err
	}
	name, command = args[0], args[1:]
	if len(command) > 0 && command[0] == "--" {
		command = command[1:]
	}
	if len(command) == 0 {
		return "", nil, program.Usage(cmd, "COMMAND is missing")
	}
	if _, err := exec.LookPath(command[0]); err != nil {
		return "", nil, commandError(cmd.Name+" "+printableKey(name), command[0], err,
			"check that the command exists and is executable")
	}
	return name, command, nil
}

// runForEvent runs the command and waits for it to exit, so that events are handled in order. It returns an error if
// the command cannot be started. Errors caused by the key or value are only printed, so that a writer cannot stop the
// watch.
func runForEvent(ctx context.Context, cmd *cli.Command, command []string, event client.Result) error {
	child := exec.CommandContext(ctx, command[0], command[1:]...)
	child.Env = append(os.Environ(), eventEnvironment(event)...)
	child.Stdout = cmd.Root().Writer
	child.Stderr = cmd.Root().ErrWriter
	err := child.Run()
	var exit *exec.ExitError
	// The environment cannot hold very long strings or NUL bytes.
	badEvent := errors.Is(err, syscall.E2BIG) || strings.Contains(event.Node.Key+event.Node.Value, "\x00")
	switch {
	case errors.As(err, &exit), badEvent:
		fmt.Fprintf(cmd.Root().ErrWriter, "holdfast exec-watch %s: %s: %v; continuing to watch\n",
			event.Node.Key, command[0], err)
		return nil
	case err != nil:
		return commandError("exec-watch "+event.Node.Key, command[0], err,
			"check that the command exists and is executable")
	}
	return nil
}

// eventEnvironment returns the environment variables that describe an event, with both etcdctl's prefix and Holdfast's.
func eventEnvironment(event client.Result) []string {
	var env []string
	for _, prefix := range []string{"ETCD_WATCH_", "HOLDFAST_WATCH_"} {
		env = append(env,
			prefix+"ACTION="+event.Action,
			prefix+"MODIFIED_INDEX="+strconv.FormatUint(event.Node.ModifiedIndex, 10),
			prefix+"KEY="+event.Node.Key,
			prefix+"VALUE="+event.Node.Value,
		)
	}
	return env
}
