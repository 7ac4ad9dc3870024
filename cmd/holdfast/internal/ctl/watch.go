package ctl

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"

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
			return failRequest(program.CommandName(cmd)+" "+client.CleanKey(key), c, err)
		}
		if more, err := handle(event); err != nil || !more {
			return err
		}
	}
}
