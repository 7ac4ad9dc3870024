package ctl

import (
	"bytes"
	"context"
	"errors"
	"net/url"
	"slices"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"
	"holdfast/internal/render"

	"github.com/urfave/cli/v3"
)

// readOptions converts the flags of a read command to query parameters.
func readOptions(cmd *cli.Command) url.Values {
	query := url.Values{}
	for _, option := range []struct{ flag, parameter string }{
		{flag: "sort", parameter: "sorted"},
		{flag: "recursive", parameter: "recursive"},
		{flag: "quorum", parameter: "quorum"},
	} {
		if cmd.Bool(option.flag) {
			query.Set(option.parameter, "true")
		}
	}
	return query
}

// errIsDir is returned by the get command when the key is a directory.
var errIsDir = errors.New("is a directory")

func getCommand() *cli.Command {
	return &cli.Command{
		Name: "get", Category: cmdline.CategoryKeys,
		Usage: "print a key or a range of keys", ArgsUsage: "KEY [RANGE_END]",
		Description: "Each key is printed on one line, followed by its value. With RANGE_END, the command reads the\n" +
			"keys from KEY up to, but not including, RANGE_END. \"-o extended\" also prints revisions,\n" +
			"leases and their remaining seconds (TTL). If a single key does not exist, the exit code is 3.\n\n" +
			"With --api 2, the command reads one key and prints only its value.",
		Flags: slices.Concat(v3Flags(
			prefixFlag("read"),
			revFlag("read the keys as they were at `REVISION`"),
			&cmdline.NumberFlag{Name: "limit", Config: cmdline.ParseNumber, Usage: "maximum `NUMBER` of keys", Local: true},
			&cli.BoolFlag{Name: "keys-only", Usage: "omit the values", Local: true},
			&cli.BoolFlag{Name: "count-only", Usage: "print only the number of keys, which may be 0", Local: true},
			&cli.BoolFlag{Name: "print-value-only", Usage: "omit the keys", Local: true},
			&cli.BoolFlag{Name: "decode", Usage: "print Kubernetes objects, JSON and binary values as readable text", Local: true},
			&cli.BoolFlag{Name: "reveal", Usage: "with --decode, also print Kubernetes Secrets", Local: true},
		), v2Flags(sortFlag(), quorumFlag()), []cli.Flag{
			&cli.BoolFlag{Name: "recursive", Aliases: []string{"r"}, Hidden: true, Local: true, Action: rejectRecursiveGet},
		}),
		Action: byAPI(getV2, withClient(getV3)),
	}
}

// rejectRecursiveGet explains what to use instead of "get --recursive", which neither API supports.
func rejectRecursiveGet(_ context.Context, cmd *cli.Command, _ bool) error {
	if usesV2(cmd) {
		return program.Usage(cmd, "--recursive is not supported; %s", flagAdvice["get prefix"])
	}
	return program.Usage(cmd, "--recursive is not supported; %s", flagAdvice["recursive"])
}

func getV2(ctx context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 1, 1, "KEY")
	if err != nil {
		return err
	}
	return read(ctx, cmd, args[0], func(result client.Result, format string) error {
		if result.Node.Dir && format != cmdline.FormatJSON {
			return commandError("get", client.CleanKey(args[0]), errIsDir, `list it with "holdfast --api 2 ls"`)
		}
		return printResult(cmd.Root().Writer, result, format)
	})
}

func lsCommand() *cli.Command {
	return &cli.Command{
		Name: "ls", Category: cmdline.CategoryKeys,
		Usage: "list all keys, or the keys with a prefix", ArgsUsage: "[PREFIX]",
		Description: "With --api 2, the command lists the directory PREFIX, which defaults to /.",
		Flags: slices.Concat(v3Flags(
			revFlag("list the keys that existed at `REVISION`"),
			impliedFlag("prefix"),
			impliedFlag("keys-only"),
		), v2Flags(
			sortFlag(),
			recursiveFlag("list subdirectories recursively"),
			&cli.BoolFlag{Name: "p", Usage: "append a slash to directories", Local: true},
			quorumFlag(),
		)),
		Action: byAPI(lsV2, withClient(lsV3)),
	}
}

func lsV2(ctx context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 0, 1)
	if err != nil {
		return err
	}
	key := "/"
	if len(args) == 1 {
		key = args[0] + "/" // a permission such as "/app/*" covers /app/ but not /app
	}
	return read(ctx, cmd, key, func(result client.Result, format string) error {
		if format != cmdline.FormatSimple {
			return printResult(cmd.Root().Writer, result, format)
		}
		return write(cmd.Root().Writer, formatListing(result.Node, cmd.Bool("p")))
	})
}

// read reads a key and calls print with the response.
func read(ctx context.Context, cmd *cli.Command, key string, print func(client.Result, string) error) error {
	c, err := newClient(cmd)
	if err != nil {
		return err
	}
	defer c.Close()
	result, err := c.GetKey(ctx, key, readOptions(cmd))
	if err != nil {
		return keyError(ctx, cmd, c, program.CommandName(cmd)+" "+client.CleanKey(key), err)
	}
	isEmptyDir := result.Node.Dir && len(result.Node.Nodes) == 0
	if cmd.Name == "ls" && isEmptyDir { // the user may be looking for v3 keys
		warnEmpty(cmd, hintV3(ctx, cmd, c, cmd.Args().First()))
	}
	return print(result, outputFormat(cmd))
}

// formatListing formats the keys under a directory in depth-first order, one per line. If node is not a directory, it
// lists only its key.
func formatListing(node client.Node, markDirs bool) []byte {
	var text bytes.Buffer
	if !node.Dir {
		text.WriteString(printableKey(node.Key) + "\n")
	}
	writeDescendants(&text, node, markDirs)
	return text.Bytes()
}

// writeDescendants writes the keys under dir in depth-first order, one per line. If markDirs is set, directories end
// with a slash.
func writeDescendants(text *bytes.Buffer, dir client.Node, markDirs bool) {
	for _, child := range dir.Nodes {
		text.WriteString(printableKey(child.Key))
		if child.Dir && markDirs {
			text.WriteByte('/')
		}
		text.WriteByte('\n')
		writeDescendants(text, child, markDirs)
	}
}

// printableKey returns a key or a name in a form that cannot forge a line.
func printableKey(key string) string { return render.QuoteName(key) }
