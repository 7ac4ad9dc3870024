package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/client"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"

	"github.com/urfave/cli/v3"
)

// keyWrite is the request sent by a write command.
type keyWrite struct {
	method      string
	key         string
	query, form url.Values
	silent      bool // print nothing in simple format
}

// send sends the request and prints the response.
func (kw keyWrite) send(ctx context.Context, cmd *cli.Command) error {
	c, err := newClient(cmd)
	if err != nil {
		return err
	}
	defer c.Close()
	result, err := c.WriteKey(ctx, kw.method, kw.key, kw.query, kw.form)
	if err != nil {
		return keyError(ctx, cmd, c, program.CommandName(cmd)+" "+client.CleanKey(kw.key), err)
	}
	format := outputFormat(cmd)
	deletedDir := kw.method == http.MethodDelete && result.Node.Dir
	nothingToShow := kw.silent || deletedDir
	if nothingToShow && format == cmdline.FormatSimple {
		return nil
	}
	return printResult(cmd.Root().Writer, result, format)
}

// valueForm returns the form parameters of a PUT or POST request that writes a value.
func valueForm(cmd *cli.Command, value string) url.Values {
	form := url.Values{"value": {value}}
	addTTL(cmd, form)
	return form
}

func addTTL(cmd *cli.Command, form url.Values) {
	if seconds := cmd.Uint64("ttl"); seconds > 0 {
		form.Set("ttl", strconv.FormatUint(seconds, 10))
	}
}

// keyAndValue returns the KEY and VALUE arguments. If VALUE is omitted, it is read from standard input.
func keyAndValue(cmd *cli.Command) (key, value string, err error) {
	args, err := program.Arguments(cmd, 1, 2, "KEY")
	if err != nil {
		return "", "", err
	}
	if len(args) == 2 {
		return args[0], args[1], nil
	}
	maxBytes := tree.MaxValueBytes // the store rejects larger values
	if cmd.Bool("v3") {
		maxBytes = mvcc.MaxRequestBytes
	}
	input, err := io.ReadAll(io.LimitReader(cmd.Root().Reader, int64(maxBytes)+1))
	what := program.CommandName(cmd) + " " + client.CleanKey(args[0])
	switch {
	case err != nil:
		return "", "", commandError(what, "standard input", err, "pass the value as an argument")
	case len(input) == 0:
		return "", "", program.Usage(cmd, "VALUE is missing; pass it as an argument or on standard input")
	case len(input) > maxBytes:
		tooLong := fmt.Errorf("value exceeds %d bytes", maxBytes)
		return "", "", commandError(what, "standard input", tooLong,
			"store large data elsewhere and save a reference to it in the key")
	}
	return args[0], string(input), nil
}

func setCommand() *cli.Command {
	return &cli.Command{
		Name: "set", Aliases: []string{"put"}, Category: cmdline.CategoryKeys,
		Usage:     "set the value of a key",
		ArgsUsage: "KEY [VALUE]",
		Description: "If VALUE is omitted, it is read from standard input. VALUE may begin with a dash; if it\n" +
			"could be mistaken for a flag, put \"--\" before KEY.",
		Flags: []cli.Flag{
			ttlFlag(),
			&cli.StringFlag{Name: "swap-with-value", Usage: "require the current value to be `VALUE`", Local: true},
			indexFlag("swap-with-index"),
		},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			key, value, err := keyAndValue(cmd)
			if err != nil {
				return err
			}
			form := valueForm(cmd, value)
			addConditions(cmd, form, "swap-with-value", "swap-with-index")
			return keyWrite{method: http.MethodPut, key: key, form: form}.send(ctx, cmd)
		},
	}
}

// indexFlag returns a flag for a condition on a key's modifiedIndex. The flag rejects 0, which may come from an unset
// shell variable, because the store would ignore it and write unconditionally.
func indexFlag(name string) cli.Flag {
	return &cmdline.NumberFlag{
		Name:   name,
		Config: cmdline.ParseNumber,
		Usage:  "require the key's modifiedIndex (v3: mod revision) to be `INDEX`",
		Local:  true,
		Validator: func(index uint64) error {
			if index == 0 {
				return errors.New("must be greater than 0")
			}
			return nil
		},
	}
}

// addConditions adds the conditions specified by the flags. An empty value is sent for the store to reject, because
// dropping it would let an unset shell variable make the write unconditional.
func addConditions(cmd *cli.Command, to url.Values, valueFlag, indexFlag string) {
	if cmd.IsSet(valueFlag) {
		to.Set("prevValue", cmd.String(valueFlag))
	}
	if index := cmd.Uint64(indexFlag); index > 0 {
		to.Set("prevIndex", strconv.FormatUint(index, 10))
	}
}

func mkCommand() *cli.Command {
	return &cli.Command{
		Name: "mk", Category: cmdline.CategoryConditional,
		Usage:     "create a key if it does not exist",
		ArgsUsage: "KEY [VALUE]",
		Flags: []cli.Flag{
			ttlFlag(),
			&cli.BoolFlag{Name: "in-order", Usage: "create a sequentially numbered key in the directory KEY", Local: true},
		},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			key, value, err := keyAndValue(cmd)
			if err != nil {
				return err
			}
			kw := keyWrite{method: http.MethodPut, key: key, form: valueForm(cmd, value)}
			if cmd.Bool("in-order") {
				kw.method = http.MethodPost
			} else {
				kw.form.Set("prevExist", "false")
			}
			return kw.send(ctx, cmd)
		},
	}
}

func updateCommand() *cli.Command {
	return &cli.Command{
		Name: "update", Category: cmdline.CategoryConditional,
		Usage:     "update an existing key",
		ArgsUsage: "KEY [VALUE]",
		Flags:     []cli.Flag{ttlFlag()},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			key, value, err := keyAndValue(cmd)
			if err != nil {
				return err
			}
			form := valueForm(cmd, value)
			form.Set("prevExist", "true")
			return keyWrite{method: http.MethodPut, key: key, form: form}.send(ctx, cmd)
		},
	}
}

// dirCommand returns a command that writes a directory. An empty prevExist makes the write unconditional.
func dirCommand(name, usage, prevExist string) *cli.Command {
	return &cli.Command{
		Name: name, Category: cmdline.CategoryConditional, Usage: usage, ArgsUsage: "KEY",
		Flags: []cli.Flag{ttlFlag()},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			args, err := program.Arguments(cmd, 1, 1, "KEY")
			if err != nil {
				return err
			}
			form := url.Values{"dir": {"true"}}
			addTTL(cmd, form)
			if prevExist != "" {
				form.Set("prevExist", prevExist)
			}
			return keyWrite{method: http.MethodPut, key: args[0], form: form, silent: true}.send(ctx, cmd)
		},
	}
}

func mkdirCommand() *cli.Command {
	return dirCommand("mkdir", "create a directory if it does not exist", "false")
}

func setdirCommand() *cli.Command {
	return dirCommand("setdir", "create a directory, replacing a key at that path", "")
}

func updatedirCommand() *cli.Command {
	return dirCommand("updatedir", "update the TTL of a directory", "true")
}

func rmCommand() *cli.Command {
	return &cli.Command{
		Name: "rm", Aliases: []string{"del"}, Category: cmdline.CategoryKeys,
		Usage: "remove a key or a directory", ArgsUsage: "KEY",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "dir", Usage: "allow removing an empty directory", Local: true},
			recursiveFlag("remove a directory and its contents"),
			&cli.StringFlag{Name: "with-value", Usage: "require the current value to be `VALUE`", Local: true},
			indexFlag("with-index"),
		},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			args, err := program.Arguments(cmd, 1, 1, "KEY")
			if err != nil {
				return err
			}
			query := url.Values{}
			for _, name := range []string{"dir", "recursive"} {
				if cmd.Bool(name) {
					query.Set(name, "true")
				}
			}
			addConditions(cmd, query, "with-value", "with-index")
			return keyWrite{method: http.MethodDelete, key: args[0], query: query}.send(ctx, cmd)
		},
	}
}

func rmdirCommand() *cli.Command {
	return &cli.Command{
		Name: "rmdir", Category: cmdline.CategoryConditional,
		Usage: "remove an empty directory or a key", ArgsUsage: "KEY",
		Action: func(ctx context.Context, cmd *cli.Command) error {
			args, err := program.Arguments(cmd, 1, 1, "KEY")
			if err != nil {
				return err
			}
			query := url.Values{"dir": {"true"}}
			return keyWrite{method: http.MethodDelete, key: args[0], query: query}.send(ctx, cmd)
		},
	}
}
