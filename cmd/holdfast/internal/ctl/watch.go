package ctl

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"

	"github.com/urfave/cli/v3"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

func afterIndexFlag() cli.Flag {
	return &cmdline.NumberFlag{
		Name: "after-index", Config: cmdline.ParseNumber, Local: true,
		Usage: "start after this store `INDEX`; 0 watches only new events",
	}
}

func startRevisionFlag() cli.Flag {
	return revFlag("start with the events of `REVISION`; 0 watches only new events")
}

func watchCommand() *cli.Command {
	return &cli.Command{
		Name: "watch", Category: cmdline.CategoryWatch,
		Usage: "print the changes to a key or a prefix", ArgsUsage: "KEY",
		Description: "The command runs until it is interrupted. For each event, it prints PUT or DELETE, the key and\n" +
			"the value, each on its own line. To run a command for each event, use \"holdfast exec-watch\".\n\n" +
			"With --api 2, it prints the next value and exits. With --recursive, each value is preceded by\n" +
			"a line \"[ACTION] KEY\". Directory events are printed only in JSON output.",
		Flags: slices.Concat(v3Flags(
			prefixFlag("watch"),
			startRevisionFlag(),
			prevKVFlag("print the previous key and value before the new ones"),
			&cli.BoolFlag{Name: "once", Usage: "exit after the events of one revision", Local: true},
		), v2Flags(
			&cli.BoolFlag{Name: "forever", Aliases: []string{"f"}, Usage: "keep watching until interrupted", Local: true},
			afterIndexFlag(),
			recursiveFlag("also watch all keys under KEY"),
		)),
		Action: byAPI(watchV2, watchV3),
	}
}

func watchV3(ctx context.Context, cmd *cli.Command) error {
	if cmd.NArg() > 1 { // etcdctl accepts RANGE_END or a command here
		return program.Usage(cmd,
			`unexpected argument %q; to watch several keys, use --prefix; to run a command for each event, use "holdfast exec-watch"`,
			cmd.Args().Get(1))
	}
	args, err := program.Arguments(cmd, 1, 1, "KEY")
	if err != nil {
		return err
	}
	return followV3(ctx, cmd, args[0], func(_ context.Context, response *pb.WatchResponse) error {
		return printEventsV3(cmd, response)
	})
}

// printEventsV3 prints the events of a response. With --json, each is a document on its own line.
func printEventsV3(cmd *cli.Command, response *pb.WatchResponse) error {
	if outputFormat(cmd) == cmdline.FormatJSON {
		return printJSONV3(cmd, response.Events...)
	}
	format := keyFormatOf(cmd, response.Header)
	return writeEach(cmd.Root().Writer, response.Events, func(text []byte, event *mvccpb.Event) []byte {
		return format.append(appendLine(text, event.Type.String()), event.PrevKv, event.Kv)
	})
}

// followV3 calls handle with each response that has events of a key, until handle returns an error. On SIGINT, it cancels
// the context of handle and returns nil. With --once, it stops after a whole revision, so that a script can continue with
// the next one.
func followV3(ctx context.Context, cmd *cli.Command, name string, handle func(context.Context, *pb.WatchResponse) error) error {
	key, end, err := v3Range(cmd, []string{name})
	if err != nil {
		return err
	}
	c, err := newClient(cmd)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt)
	defer stop()
	warnIfOnlyV2(ctx, cmd, c, key, end)

	watch := &pb.WatchCreateRequest{
		Key:            key,
		RangeEnd:       end,
		StartRevision:  int64Flag(cmd, "rev"),
		PrevKv:         cmd.Bool("prev-kv"),
		ProgressNotify: true,
	}
	once := cmd.Bool("once")
	var handleErr error
	err = c.WatchV3(ctx, watch, func(response *pb.WatchResponse) bool {
		if once {
			first := response.Events[0].GetKv().GetModRevision()
			response.Events = slices.DeleteFunc(response.Events, func(event *mvccpb.Event) bool {
				return event.GetKv().GetModRevision() != first
			})
		}
		if ctx.Err() != nil {
			return false
		}
		handleErr = handle(ctx, response)
		return handleErr == nil && !once
	})
	if err != nil && !errors.Is(err, context.Canceled) {
		return requestError(describeV3(cmd), c, err)
	}
	return handleErr
}

func watchV2(ctx context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 1, 1, "KEY")
	if err != nil {
		return err
	}
	return followV2(ctx, cmd, args[0], func(event client.Result) (more bool, err error) {
		printed, err := printEvent(cmd, event)
		return !printed || cmd.Bool("forever"), err
	})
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
		if err := write(out, fmt.Appendf(nil, "[%s] %s\n", event.Action, printableKey(event.Node.Key))); err != nil {
			return false, err
		}
	}
	return true, printResult(out, event, format)
}

// followV2 calls handle with each event of a key until handle returns false or an error. It returns nil on SIGINT.
func followV2(ctx context.Context, cmd *cli.Command, key string, handle func(client.Result) (more bool, err error)) error {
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
		Description: "The event is passed in the environment variables HOLDFAST_WATCH_EVENT_TYPE (PUT or DELETE),\n" +
			"HOLDFAST_WATCH_KEY, HOLDFAST_WATCH_VALUE and HOLDFAST_WATCH_REVISION. They are also set with\n" +
			"the prefix ETCD_WATCH_, where the type, key and value are in double quotes, as in etcdctl.\n" +
			"Commands run sequentially, in event order. If a command fails, the error is printed and the\n" +
			"watch continues.\n\n" +
			"With --api 2, the variables end in ACTION, KEY, VALUE and MODIFIED_INDEX, and are never quoted.",
		StopOnNthArg: &flagsEndAtKey,
		Flags: slices.Concat(
			v3Flags(prefixFlag("watch"), startRevisionFlag()),
			v2Flags(afterIndexFlag(), recursiveFlag("also watch all keys under KEY")),
		),
		Action: byAPI(execWatchV2, execWatchV3),
	}
}

func execWatchV3(ctx context.Context, cmd *cli.Command) error {
	key, command, err := nameAndCommand(cmd, "KEY")
	if err != nil {
		return err
	}
	return followV3(ctx, cmd, key, func(watchCtx context.Context, response *pb.WatchResponse) error {
		for _, event := range response.Events {
			// SIGINT lets the current command finish.
			err := runForEvent(ctx, cmd, command, printableKey(string(event.GetKv().GetKey())), eventEnvironmentV3(event))
			if err != nil || watchCtx.Err() != nil {
				return err
			}
		}
		return nil
	})
}

func execWatchV2(ctx context.Context, cmd *cli.Command) error {
	key, command, err := nameAndCommand(cmd, "KEY")
	if err != nil {
		return err
	}
	return followV2(ctx, cmd, key, func(event client.Result) (bool, error) {
		if event.Node.Dir {
			fmt.Fprintf(cmd.Root().ErrWriter, "Ignored dir %s change\n", printableKey(event.Node.Key))
			return true, nil
		}
		return true, runForEvent(ctx, cmd, command, printableKey(event.Node.Key), eventEnvironmentV2(event))
	})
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
		if strings.HasPrefix(command[0], "-") { // etcdctl accepts flags here
			flag, _, _ := strings.Cut(command[0], "=") // the value may be a password
			return "", nil, program.Usage(cmd, "%s is not a command; flags must precede %s", printableKey(flag), what)
		}
		return "", nil, commandError(cmd.Name+" "+printableKey(name), command[0], err,
			"check that the command exists and is executable")
	}
	return name, command, nil
}

// runForEvent runs the command and waits for it to exit, so that events are handled in order. It returns an error if
// the command cannot be started. Errors caused by the key or value are only printed, so that a writer cannot stop the
// watch.
func runForEvent(ctx context.Context, cmd *cli.Command, command []string, key string, env []string) error {
	child := exec.CommandContext(ctx, command[0], command[1:]...)
	child.Env = append(os.Environ(), env...)
	child.Stdout = unescaped(cmd.Root().Writer)
	child.Stderr = unescaped(cmd.Root().ErrWriter)
	err := child.Run()
	var exit *exec.ExitError
	// The environment cannot hold very long strings or NUL bytes.
	badEvent := errors.Is(err, syscall.E2BIG) || strings.Contains(strings.Join(env, ""), "\x00")
	switch {
	case errors.As(err, &exit), badEvent:
		fmt.Fprintf(cmd.Root().ErrWriter, "holdfast exec-watch %s: %s: %v; continuing to watch\n",
			key, command[0], err)
		return nil
	case err != nil:
		return commandError("exec-watch "+key, command[0], err,
			"check that the command exists and is executable")
	}
	return nil
}

// eventEnvironmentV3 returns the environment variables that describe an event. etcdctl quotes the values of its variables.
func eventEnvironmentV3(event *mvccpb.Event) []string {
	revision := strconv.FormatInt(event.GetKv().GetModRevision(), 10)
	env := []string{"ETCD_WATCH_REVISION=" + revision, "HOLDFAST_WATCH_REVISION=" + revision}
	add := func(name, value string) {
		env = append(env, "ETCD_WATCH_"+name+"="+strconv.Quote(value), "HOLDFAST_WATCH_"+name+"="+value)
	}
	add("EVENT_TYPE", event.Type.String())
	add("KEY", string(event.GetKv().GetKey()))
	add("VALUE", string(event.GetKv().GetValue()))
	return env
}

// eventEnvironmentV2 returns the environment variables that describe an event, with both etcdctl's prefix and Holdfast's.
func eventEnvironmentV2(event client.Result) []string {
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
