package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"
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
	if cmd.Category == cmdline.CategoryKeys && result.Action == "set" && result.PrevNode == nil {
		warnCreated(cmd, hintV3(ctx, cmd, c, kw.key))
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
	maxBytes := mvcc.MaxRequestBytes // the store rejects larger values
	what := describeV3(cmd)
	if usesV2(cmd) {
		maxBytes = tree.MaxValueBytes
		what = program.CommandName(cmd) + " " + client.CleanKey(args[0])
	}
	input, err := io.ReadAll(io.LimitReader(cmd.Root().Reader, int64(maxBytes)+1))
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

func putCommand() *cli.Command {
	return &cli.Command{
		Name: "put", Aliases: []string{"set"}, Category: cmdline.CategoryKeys,
		Usage:     "set the value of a key",
		ArgsUsage: "KEY [VALUE]",
		Description: "If VALUE is omitted, it is read from standard input. VALUE may begin with a dash; if it\n" +
			"could be mistaken for a flag, put \"--\" before KEY.\n\n" +
			"In v3, --ttl attaches the key to a new lease, and \"-o extended\" prints the ID of that lease.\n" +
			"See also \"holdfast lease\". To renew a lease, use \"etcdctl lease keep-alive\".",
		Flags: slices.Concat([]cli.Flag{
			ttlFlag(),
			&cli.StringFlag{Name: "swap-with-value", Usage: "require the current value to be `VALUE`", Local: true},
			indexFlag("swap-with-index"),
		}, v3Flags(
			&cli.StringFlag{Name: "lease", Usage: "attach the key to the lease with this hexadecimal `ID`", Local: true},
			prevKVFlag("also print the previous key and value"),
		)),
		Action: byAPI(putV2, withClient(putV3)),
	}
}

func putV2(ctx context.Context, cmd *cli.Command) error {
	key, value, err := keyAndValue(cmd)
	if err != nil {
		return err
	}
	form := valueForm(cmd, value)
	addConditions(cmd, form, "swap-with-value", "swap-with-index")
	return keyWrite{method: http.MethodPut, key: key, form: form}.send(ctx, cmd)
}

// indexFlag returns a flag for a condition on a key's modifiedIndex. The flag rejects 0, which may come from an unset
// shell variable, because the store would ignore it and write unconditionally.
func indexFlag(name string) cli.Flag {
	return &cmdline.NumberFlag{
		Name:   name,
		Config: cmdline.ParseNumber,
		Usage:  "require the key's mod revision (v2: modifiedIndex) to be `INDEX`",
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
		Name: "mk", Category: cmdline.CategoryV2,
		Usage:     "create a key if it does not exist",
		ArgsUsage: "KEY [VALUE]",
		Flags: []cli.Flag{
			ttlFlag(),
			&cli.BoolFlag{Name: "in-order", Usage: "create a sequentially numbered key in the directory KEY", Local: true},
		},
		Action: onlyV2(`to write a v3 key, use "holdfast put"`, func(ctx context.Context, cmd *cli.Command) error {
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
		}),
	}
}

func updateCommand() *cli.Command {
	return &cli.Command{
		Name: "update", Category: cmdline.CategoryV2,
		Usage:     "update an existing key",
		ArgsUsage: "KEY [VALUE]",
		Flags:     []cli.Flag{ttlFlag()},
		Action: onlyV2(`to write a v3 key, use "holdfast put"`, func(ctx context.Context, cmd *cli.Command) error {
			key, value, err := keyAndValue(cmd)
			if err != nil {
				return err
			}
			form := valueForm(cmd, value)
			form.Set("prevExist", "true")
			return keyWrite{method: http.MethodPut, key: key, form: form}.send(ctx, cmd)
		}),
	}
}

// dirCommand returns a command that writes a directory. An empty prevExist makes the write unconditional.
func dirCommand(name, usage, prevExist string) *cli.Command {
	return &cli.Command{
		Name: name, Category: cmdline.CategoryV2, Usage: usage, ArgsUsage: "KEY",
		Flags: []cli.Flag{ttlFlag()},
		Action: onlyV2("v3 has no directories", func(ctx context.Context, cmd *cli.Command) error {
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
		}),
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

func delCommand() *cli.Command {
	return &cli.Command{
		Name: "del", Aliases: []string{"rm"}, Category: cmdline.CategoryKeys,
		Usage: "delete a key, or the keys with a prefix", ArgsUsage: "KEY",
		Description: "The command prints the number of deleted keys. If there are none, the exit code is 3.\n\n" +
			"With --api 2, it deletes a key or a directory, and prints the key's previous value.",
		Flags: slices.Concat([]cli.Flag{
			&cli.StringFlag{Name: "with-value", Usage: "require the current value to be `VALUE`", Local: true},
			indexFlag("with-index"),
		}, v3Flags(
			prefixFlag("delete"),
			&cli.BoolFlag{Name: "all", Usage: "delete all v3 keys, in place of KEY", Local: true},
			removalFlag(),
			prevKVFlag("also print the deleted keys and values"),
		), v2Flags(
			&cli.BoolFlag{Name: "dir", Usage: "allow removing an empty directory", Local: true},
			recursiveFlag("remove a directory and its contents"),
		)),
		Action: byAPI(delV2, withClient(delV3)),
	}
}

func delV2(ctx context.Context, cmd *cli.Command) error {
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
}

func rmdirCommand() *cli.Command {
	return &cli.Command{
		Name: "rmdir", Category: cmdline.CategoryV2,
		Usage: "remove an empty directory or a key", ArgsUsage: "KEY",
		Action: onlyV2(`to delete v3 keys, use "holdfast del --prefix"`, func(ctx context.Context, cmd *cli.Command) error {
			args, err := program.Arguments(cmd, 1, 1, "KEY")
			if err != nil {
				return err
			}
			query := url.Values{"dir": {"true"}}
			return keyWrite{method: http.MethodDelete, key: args[0], query: query}.send(ctx, cmd)
		}),
	}
}
