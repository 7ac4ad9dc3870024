package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"
	"holdfast/kernel"

	"github.com/urfave/cli/v3"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// usesV2 reports whether --api selects the v2 key space.
func usesV2(cmd *cli.Command) bool { return cmd.String("api") == cmdline.APIv2 }

// v2Flags marks flags that [byAPI] rejects with the v3 API.
func v2Flags(flags ...cli.Flag) []cli.Flag { return cmdline.Category(cmdline.OptionsV2, flags) }

// v3Flags marks flags that [byAPI] rejects with the v2 API.
func v3Flags(flags ...cli.Flag) []cli.Flag { return cmdline.Category(cmdline.OptionsV3, flags) }

// flagAdvice describes what replaces a flag in the other API.
var flagAdvice = map[string]string{
	"recursive":   "v3 has no directories, so select keys with --prefix",
	"dir":         "v3 has no directories",
	"p":           "v3 has no directories",
	"sort":        "v3 keys are always sorted",
	"quorum":      "v3 reads are always linearizable",
	"forever":     "a v3 watch keeps running unless you specify --once",
	"after-index": "in v3, specify the first revision with --rev",

	"ls recursive": "v3 has no directories, so all keys that start with PREFIX are listed",

	"del prefix":        "for a v2 directory, use --recursive",
	"rm prefix":         "for a v2 directory, use --recursive",
	"get prefix":        `list a v2 directory with "ls --recursive"`,
	"watch prefix":      "for a v2 directory, use --recursive",
	"exec-watch prefix": "for a v2 directory, use --recursive",
	"watch rev":         "in v2, use --after-index",
	"exec-watch rev":    "in v2, use --after-index",
	"lease":             "v2 has no leases, so use --ttl",
}

// byAPI returns an action that runs v2 or v3, as selected by --api. It rejects the flags of the other API.
func byAPI(v2, v3 cli.ActionFunc) cli.ActionFunc {
	return func(ctx context.Context, cmd *cli.Command) error {
		if usesV2(cmd) {
			if err := rejectFlagsOf(cmd, cmdline.OptionsV3, cmdline.APIv3); err != nil {
				return err
			}
			return v2(ctx, cmd)
		}
		if err := rejectFlagsOf(cmd, cmdline.OptionsV2, cmdline.APIv2); err != nil {
			return err
		}
		return v3(ctx, cmd)
	}
}

// rejectFlagsOf returns a usage error if a flag in the given category is set. api is the version that the flags require.
func rejectFlagsOf(cmd *cli.Command, category, api string) error {
	for _, f := range cmd.Flags {
		if !f.IsSet() || f.(cli.CategorizableFlag).GetCategory() != category {
			continue
		}
		name := f.Names()[0]
		problem := fmt.Sprintf("--%s requires --api %s", name, api)
		if advice := cmp.Or(flagAdvice[cmd.Name+" "+name], flagAdvice[name]); advice != "" {
			problem += "; " + advice
		}
		return program.Usage(cmd, "%s", problem)
	}
	return nil
}

// onlyV2 returns the action of a command that has no v3 equivalent. Without --api 2 it fails, because the command would
// change keys that the other commands do not show. advice describes what to do in v3.
func onlyV2(advice string, action cli.ActionFunc) cli.ActionFunc {
	return byAPI(action, func(_ context.Context, cmd *cli.Command) error {
		return program.Usage(cmd, "this command changes v2 keys, so it requires --api 2 or HOLDFAST_API=2; %s", advice)
	})
}

// hintV3 returns a hint if a key that was not found in v2 has a match in the v3 key space, and "" otherwise.
func hintV3(ctx context.Context, cmd *cli.Command, c *client.Client, key string) string {
	// Try the key as it was typed, and in its v2 form with a leading slash.
	spellings := slices.Compact([]string{key, client.CleanKey(key)})
	for _, key := range spellings {
		request := &pb.RangeRequest{Key: []byte(key), CountOnly: true, Serializable: true}
		response := new(pb.RangeResponse)
		if cmd.Name == "ls" || cmd.Name == "du" || cmd.Bool("recursive") {
			request.Key, request.RangeEnd = client.PrefixRange(key)
		}
		if c.ReadV3(ctx, "kv/range", request, response) != nil {
			break // for example, because the user has no v3 permissions
		}
		if response.Count > 0 {
			return fmt.Sprintf("the separate v3 key space has a match for %q; use --api 3", key)
		}
	}
	return ""
}

// hintV2 is like hintV3, but checks the v2 key space for a key that was not found in v3.
func hintV2(ctx context.Context, c *client.Client, key string) string {
	result, err := c.GetKey(ctx, key, url.Values{})
	if err != nil {
		return ""
	}
	if client.CleanKey(key) == "/" && len(result.Node.Nodes) == 0 { // the root always exists
		return ""
	}
	return fmt.Sprintf("the separate v2 key space has a match for %q; use --api 2", client.CleanKey(key))
}

// warnIfOnlyV2 prints a hint if a range of v3 keys is empty, and the command's argument exists in the v2 key space.
func warnIfOnlyV2(ctx context.Context, cmd *cli.Command, c *client.Client, key, end []byte) {
	request := &pb.RangeRequest{Key: key, RangeEnd: end, CountOnly: true, Serializable: true}
	response := new(pb.RangeResponse)
	if c.ReadV3(ctx, "kv/range", request, response) == nil && response.Count == 0 {
		warnEmpty(cmd, hintV2(ctx, c, cmd.Args().First()))
	}
}

// keyError is like requestError for a v2 key command, but also looks for a missing key in the v3 key space.
func keyError(ctx context.Context, cmd *cli.Command, c *client.Client, what string, err error) error {
	storeErr, ok := errors.AsType[*client.StoreError](err)
	notFound := ok && storeErr.Code == int(kernel.CodeKeyNotFound)
	if notFound && (cmd.Category == cmdline.CategoryKeys || cmd.Name == "update") {
		if hint := hintV3(ctx, cmd, c, cmd.Args().First()); hint != "" {
			return commandError(what, storeErr.Endpoint, err, hint)
		}
	}
	return requestError(what, c, err)
}

// warnEmpty prints hint, if any, to explain why a listing is empty.
func warnEmpty(cmd *cli.Command, hint string) {
	if hint != "" {
		cmdline.Warn(cmd, "no keys found, but %s", hint)
	}
}

// warnCreated prints hint, if any, after a write that may have been meant for a key in the other key space.
func warnCreated(cmd *cli.Command, hint string) {
	if hint != "" {
		cmdline.Warn(cmd, "created a new v%s key, but %s to change that key", cmd.String("api"), hint)
	}
}
