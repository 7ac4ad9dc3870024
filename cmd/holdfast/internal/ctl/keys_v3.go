package ctl

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/url"
	"os"
	"os/signal"
	"slices"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/client"
	"holdfast/kernel"

	"github.com/urfave/cli/v3"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// listPageKeys is the number of keys that "ls --v3" requests at a time.
const listPageKeys = 10_000

// v3Action is the action of a key command with --v3.
type v3Action func(context.Context, *cli.Command, *client.Client) error

// withV3 adds a --v3 flag to a command, which runs action instead of the v2 action.
func withV3(command *cli.Command, action v3Action) *cli.Command {
	const noPrefixFlag = ""
	return withV3Prefix(command, action, noPrefixFlag)
}

// withV3Prefix is like withV3, but also adds a --prefix flag with the given usage text, unless that is empty.
func withV3Prefix(command *cli.Command, action v3Action, prefixUsage string) *cli.Command {
	v2Action := command.Action
	command.Flags = append(command.Flags, v3Flag())
	if prefixUsage != "" {
		prefixFlag := &cli.BoolFlag{Name: "prefix", Usage: "with --v3, " + prefixUsage, Local: true}
		command.Flags = append(command.Flags, prefixFlag)
	}
	command.Action = func(ctx context.Context, cmd *cli.Command) error {
		hasDirFlag := cmd.Bool("recursive") || cmd.Bool("dir")
		switch {
		case !cmd.Bool("v3") && cmd.Bool("prefix"):
			return program.Usage(cmd, "--prefix requires --v3; for a v2 directory, use --recursive")
		case !cmd.Bool("v3"):
			return v2Action(ctx, cmd)
		case prefixUsage != "" && hasDirFlag:
			// A prefix can select more keys than a directory.
			return program.Usage(cmd,
				"the v3 key space has no directories; use --prefix to select all keys that start with KEY")
		}
		return withClient(action)(ctx, cmd)
	}
	return command
}

func v3Flag() cli.Flag {
	return &cli.BoolFlag{Name: "v3", Usage: "use the v3 key space instead of the v2 key space", Local: true}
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
			return fmt.Sprintf("the separate v3 key space has a match for %q; use --v3", key)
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
	return fmt.Sprintf("the separate v2 key space has a match for %q; omit --v3", client.CleanKey(key))
}

// keyError is like requestError for a v2 key command, but also looks for a missing key in the v3 key space.
func keyError(ctx context.Context, cmd *cli.Command, c *client.Client, what string, err error) error {
	storeErr, ok := errors.AsType[*client.StoreError](err)
	notFound := ok && storeErr.Code == int(kernel.CodeKeyNotFound)
	if notFound && cmd.Category == cmdline.CategoryKeys {
		if hint := hintV3(ctx, cmd, c, cmd.Args().First()); hint != "" {
			return commandError(what, storeErr.Endpoint, err, hint)
		}
	}
	return requestError(what, c, err)
}

// describeV3 returns the command and its key, as the prefix of an error message.
func describeV3(cmd *cli.Command) string {
	return strings.TrimSpace(program.CommandName(cmd) + " --v3 " + printableKey(cmd.Args().First()))
}

func v3NotFoundError(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	advice := cmp.Or(hintV2(ctx, c, cmd.Args().First()), `list the existing keys with "holdfast ls --v3"`)
	return commandError(describeV3(cmd), strings.Join(c.Endpoints(), ","),
		codedError{error: errors.New("key not found"), code: exitNotFound}, advice)
}

// v3Range returns the key range selected by the KEY argument and --prefix.
func v3Range(cmd *cli.Command) (key, end []byte, _ error) {
	name, err := nameArgument(cmd, "KEY")
	key = []byte(name)
	if cmd.Bool("prefix") {
		key, end = client.PrefixRange(name)
	}
	return key, end, err
}

// printV3 prints a response in the format of the JSON gateway if --json is set, and text otherwise.
func printV3(cmd *cli.Command, response proto.Message, text string) error {
	if outputFormat(cmd) != cmdline.FormatJSON {
		return write(cmd.Root().Writer, []byte(text))
	}
	encoded, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(response)
	if err != nil {
		return fmt.Errorf("encode response: %w", err)
	}
	return printJSON(cmd.Root().Writer, json.RawMessage(encoded)) // removes protojson's random white space
}

// formatV3 formats kv for output. revision is the store revision at which it was read.
func formatV3(cmd *cli.Command, kv *mvccpb.KeyValue, revision int64) string {
	if outputFormat(cmd) != cmdline.FormatExtended {
		return string(kv.GetValue()) + "\n"
	}
	return fmt.Sprintf("Key: %s\nCreate-Revision: %d\nMod-Revision: %d\nVersion: %d\nLease: %x\nRevision: %d\n\n%s\n",
		printableKey(string(kv.GetKey())), kv.GetCreateRevision(), kv.GetModRevision(), kv.GetVersion(), kv.GetLease(),
		revision, kv.GetValue())
}

// getV3 implements "get --v3".
func getV3(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	key, _, err := v3Range(cmd)
	if err != nil {
		return err
	}
	response := new(pb.RangeResponse)
	if err := c.ReadV3(ctx, "kv/range", &pb.RangeRequest{Key: key}, response); err != nil {
		return requestError(describeV3(cmd), c, err)
	}
	if len(response.Kvs) == 0 {
		return v3NotFoundError(ctx, cmd, c)
	}
	return printV3(cmd, response, formatV3(cmd, response.Kvs[0], response.GetHeader().GetRevision()))
}

// lsV3 implements "ls --v3". It reads the keys with the given prefix page by page.
func lsV3(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	if _, err := program.Arguments(cmd, 0, 1); err != nil {
		return err
	}
	request := &pb.RangeRequest{KeysOnly: outputFormat(cmd) != cmdline.FormatJSON, Limit: listPageKeys}
	merged := new(pb.RangeResponse)
	request.Key, request.RangeEnd = client.PrefixRange(cmd.Args().First())
	var text bytes.Buffer
	for more := true; more; {
		page := new(pb.RangeResponse)
		if err := c.ReadV3(ctx, "kv/range", request, page); err != nil {
			return requestError(describeV3(cmd), c, err)
		}
		merged.Header = cmp.Or(merged.Header, page.Header)
		merged.Kvs = append(merged.Kvs, page.Kvs...)
		merged.Count = max(merged.Count, page.Count)
		request.Revision = merged.GetHeader().GetRevision() // read all pages at the revision of the first
		more = page.More
		for _, kv := range page.Kvs {
			text.WriteString(printableKey(string(kv.Key)) + "\n")
			request.Key = append(slices.Clip(kv.Key), 0) // the next page starts right after this key
		}
	}
	if len(merged.Kvs) == 0 {
		printHint(cmd, hintV2(ctx, c, cmd.Args().First()))
	}
	return printV3(cmd, merged, text.String())
}

// printHint prints hint, if any, to explain why a listing is empty.
func printHint(cmd *cli.Command, hint string) {
	if hint != "" {
		cmdline.Warn(cmd, "no keys found, but %s", hint)
	}
}

// writeV3 executes op if the conditions in the named flags hold.
func writeV3(
	ctx context.Context, cmd *cli.Command, c *client.Client, valueFlag, indexFlag string, op *pb.RequestOp,
) (*pb.TxnResponse, error) {
	key := []byte(cmd.Args().First())
	countKey := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key, CountOnly: true}}}
	txn := &pb.TxnRequest{Success: []*pb.RequestOp{op}}
	response := new(pb.TxnResponse)
	if cmd.IsSet(valueFlag) {
		txn.Compare = append(txn.Compare, &pb.Compare{
			Key:         key,
			Target:      pb.Compare_VALUE,
			TargetUnion: &pb.Compare_Value{Value: []byte(cmd.String(valueFlag))},
		})
	}
	if cmd.IsSet(indexFlag) {
		txn.Compare = append(txn.Compare, &pb.Compare{
			Key:         key,
			Target:      pb.Compare_MOD,
			TargetUnion: &pb.Compare_ModRevision{ModRevision: int64(cmd.Uint64(indexFlag))},
		})
	}
	if len(txn.Compare) > 0 { // an unconditional write must not require read permission
		// The count tells a missing key from a failed comparison.
		txn.Failure = []*pb.RequestOp{countKey}
	}

	err := c.WriteV3(ctx, "kv/txn", txn, response)
	switch {
	case err != nil:
		return nil, requestError(describeV3(cmd), c, err)
	case len(response.Responses) != 1:
		return nil, commandError(describeV3(cmd), strings.Join(c.Endpoints(), ","), errors.New("unexpected response"),
			"check that --endpoints is the client URL of a node")
	case response.Succeeded:
		return response, nil
	case response.Responses[0].GetResponseRange().GetCount() == 0:
		return nil, v3NotFoundError(ctx, cmd, c)
	}
	return nil, commandError(describeV3(cmd), strings.Join(c.Endpoints(), ","),
		codedError{error: errors.New("compare failed"), code: exitCondition}, "read the current value and retry")
}

// setV3 implements "set --v3". With --ttl, the key gets a lease of its own.
func setV3(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	key, value, err := keyAndValue(cmd)
	if err != nil {
		return err
	}
	lease := new(pb.LeaseGrantResponse)
	if ttl := cmd.Uint64("ttl"); ttl > 0 { // if the write fails, the lease expires unused
		grant := &pb.LeaseGrantRequest{TTL: int64(min(ttl, math.MaxInt64))}
		if err := c.WriteV3(ctx, "lease/grant", grant, lease); err != nil {
			return requestError(describeV3(cmd), c, err)
		}
	}
	put := &pb.PutRequest{Key: []byte(key), Value: []byte(value), Lease: lease.ID}
	op := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
	response, err := writeV3(ctx, cmd, c, "swap-with-value", "swap-with-index", op)
	if err != nil {
		return err
	}
	text := value + "\n"
	if outputFormat(cmd) == cmdline.FormatExtended {
		text = fmt.Sprintf("Key: %s\nMod-Revision: %d\nLease: %x\n\n%s",
			printableKey(key), response.GetHeader().GetRevision(), lease.ID, text)
	}
	return printV3(cmd, &pb.PutResponse{Header: response.Header}, text)
}

// rmV3 implements "rm --v3". It fails if no key was deleted.
func rmV3(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	key, end, err := v3Range(cmd)
	if err != nil {
		return err
	}
	hasCondition := cmd.IsSet("with-value") || cmd.IsSet("with-index")
	if end != nil && hasCondition {
		return program.Usage(cmd, "--prefix cannot be combined with a condition")
	}
	op := &pb.RequestOp{
		Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: key, RangeEnd: end}},
	}
	response, err := writeV3(ctx, cmd, c, "with-value", "with-index", op)
	if err != nil {
		return err
	}
	deleted := response.Responses[0].GetResponseDeleteRange().GetDeleted()
	if deleted == 0 {
		return v3NotFoundError(ctx, cmd, c)
	}
	return printV3(cmd, &pb.DeleteRangeResponse{Header: response.Header, Deleted: deleted},
		fmt.Sprintf("Deleted: %d\n", deleted))
}

// watchV3 implements "watch --v3".
func watchV3(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	key, end, err := v3Range(cmd)
	if err != nil {
		return err
	}
	watch := &pb.WatchCreateRequest{Key: key, RangeEnd: end, ProgressNotify: true}
	if after := cmd.Uint64("after-index"); after > 0 {
		watch.StartRevision = int64(min(after, math.MaxInt64-1)) + 1
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt)
	defer stop()

	isRange := end != nil
	var printErr error
	err = c.WatchV3(ctx, watch, func(response *pb.WatchResponse) bool {
		for _, event := range response.Events {
			// Without --forever, stop after a whole revision, so that a script can continue with --after-index.
			inFirstRevision := event.GetKv().GetModRevision() == response.Events[0].GetKv().GetModRevision()
			if !cmd.Bool("forever") && !inFirstRevision {
				break
			}
			text := formatV3(cmd, event.Kv, response.GetHeader().GetRevision())
			if isRange {
				text = fmt.Sprintf("[%s] %s\n%s",
					strings.ToLower(event.Type.String()), printableKey(string(event.GetKv().GetKey())), text)
			}
			if printErr = printV3(cmd, event, text); printErr != nil {
				return false
			}
		}
		return cmd.Bool("forever")
	})
	if err != nil && !errors.Is(err, context.Canceled) {
		return requestError(describeV3(cmd), c, err)
	}
	return printErr
}
