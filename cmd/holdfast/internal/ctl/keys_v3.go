package ctl

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"
	"holdfast/internal/render"

	"github.com/urfave/cli/v3"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

func prefixFlag(verb string) cli.Flag {
	return &cli.BoolFlag{Name: "prefix", Usage: verb + " all keys that start with KEY", Local: true}
}

func prevKVFlag(usage string) cli.Flag {
	return &cli.BoolFlag{Name: "prev-kv", Usage: usage, Local: true}
}

func revFlag(usage string) cli.Flag {
	return &cmdline.NumberFlag{Name: "rev", Config: cmdline.ParseNumber, Usage: usage, Local: true}
}

// int64Flag returns the value of a number flag, limited to the range of the v3 API's numbers.
func int64Flag(cmd *cli.Command, name string) int64 {
	return int64(min(cmd.Uint64(name), math.MaxInt64))
}

// describeV3 returns the command and its key, as the prefix of an error message.
func describeV3(cmd *cli.Command) string {
	return strings.TrimSpace(program.CommandName(cmd) + " " + printableKey(cmd.Args().First()))
}

func v3NotFoundError(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	advice := cmp.Or(hintV2(ctx, c, cmd.Args().First()), `list the existing keys with "holdfast ls"`)
	return commandError(describeV3(cmd), strings.Join(c.Endpoints(), ","),
		codedError{error: errors.New("key not found"), code: exitNotFound}, advice)
}

// v3Range returns the key range selected by a key, an optional end, and --prefix.
func v3Range(cmd *cli.Command, args []string) (key, end []byte, _ error) {
	hasEnd := len(args) > 1
	switch {
	case cmd.Bool("prefix") && hasEnd:
		return nil, nil, program.Usage(cmd, "--prefix cannot be combined with RANGE_END")
	case cmd.Bool("prefix"):
		key, end = client.PrefixRange(args[0])
		return key, end, nil
	case args[0] == "":
		return nil, nil, program.Usage(cmd, "KEY is empty")
	case hasEnd:
		return []byte(args[0]), []byte(args[1]), nil
	}
	return []byte(args[0]), nil, nil
}

// printV3 prints a response in the format of the JSON gateway if --json is set, and text otherwise.
func printV3(cmd *cli.Command, response proto.Message, text string) error {
	if outputFormat(cmd) != cmdline.FormatJSON {
		return write(cmd.Root().Writer, []byte(text))
	}
	return printJSONV3(cmd, response)
}

// printJSONV3 prints each message on its own line, in the format of the JSON gateway.
func printJSONV3[M proto.Message](cmd *cli.Command, messages ...M) error {
	out := bufio.NewWriterSize(rawOutput(cmd.Root().Writer), outputBatchBytes)
	var err error
	for _, message := range messages {
		err = cmp.Or(err, client.EncodeV3(out, message), out.WriteByte('\n'))
	}
	if err := out.Flush(); err != nil { // also the cause of any earlier failure to write
		return outputError(err)
	}
	if err != nil {
		return fmt.Errorf("encode response: %w", err)
	}
	return nil
}

// keyFormat formats v3 keys as text. The simple format is etcdctl's.
type keyFormat struct {
	valueOnly, extended bool
	revision            int64           // the store revision of the response
	ttls                map[int64]int64 // the remaining seconds of the leases; may be nil
}

// keyFormatOf returns the format that the flags select, for the keys in a response with the given header.
func keyFormatOf(cmd *cli.Command, header *pb.ResponseHeader) keyFormat {
	return keyFormat{
		valueOnly: cmd.Bool("print-value-only"),
		extended:  outputFormat(cmd) == cmdline.FormatExtended,
		revision:  header.GetRevision(),
	}
}

// append appends kvs to text.
func (f keyFormat) append(text []byte, kvs ...*mvccpb.KeyValue) []byte {
	for _, kv := range kvs {
		switch {
		case kv == nil: // the previous version of a new key
			continue
		case f.valueOnly:
		case f.extended:
			text = fmt.Appendf(text, "Key: %s\nCreate-Revision: %d\nMod-Revision: %d\nVersion: %d\nLease: %x\n",
				printableKey(string(kv.Key)), kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease)
			if ttl, ok := f.ttls[kv.Lease]; ok {
				text = fmt.Appendf(text, "TTL: %d\n", ttl)
			}
			text = fmt.Appendf(text, "Revision: %d\n\n", f.revision)
		default:
			text = appendLine(text, printableKey(string(kv.Key)))
		}
		text = appendLine(text, kv.Value)
	}
	return text
}

// readRange reads a range page by page at one revision, and returns the pages as one response.
func readRange(ctx context.Context, c *client.Client, request *pb.RangeRequest) (*pb.RangeResponse, error) {
	merged := new(pb.RangeResponse)
	err := c.RangeV3(ctx, request, func(page *pb.RangeResponse) {
		merged.Header = cmp.Or(merged.Header, page.Header)
		merged.Kvs = append(merged.Kvs, page.Kvs...)
		merged.Count = max(merged.Count, page.Count)
		merged.More = page.More
		request.Revision = cmp.Or(request.Revision, merged.GetHeader().GetRevision())
	})
	return merged, err
}

// getV3 implements "get". A missing key is an error, but an empty range is not.
func getV3(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	args, err := program.Arguments(cmd, 1, 2, "KEY")
	if err != nil {
		return err
	}
	key, end, err := v3Range(cmd, args)
	if err != nil {
		return err
	}
	if err := checkGetFlags(cmd); err != nil {
		return err
	}
	if cmd.Bool("count-only") {
		return countV3(ctx, cmd, c, key, end)
	}
	response, err := readRange(ctx, c, &pb.RangeRequest{
		Key:      key,
		RangeEnd: end,
		Revision: int64Flag(cmd, "rev"),
		Limit:    int64Flag(cmd, "limit"),
		KeysOnly: cmd.Bool("keys-only"),
	})
	if err != nil {
		return requestError(describeV3(cmd), c, err)
	}
	if len(response.Kvs) == 0 {
		if end == nil {
			return v3NotFoundError(ctx, cmd, c)
		}
		warnEmpty(cmd, hintV2(ctx, c, args[0]))
	}
	if outputFormat(cmd) == cmdline.FormatJSON {
		return printJSONV3(cmd, response)
	}
	decodeValues(cmd, response.Kvs)
	format := keyFormatOf(cmd, response.Header)
	if format.extended {
		if format.ttls, err = leaseTTLs(ctx, c, response.Kvs); err != nil {
			return requestError(describeV3(cmd), c, err)
		}
	}
	return writeEach(cmd.Root().Writer, response.Kvs, func(text []byte, kv *mvccpb.KeyValue) []byte {
		return format.append(text, kv)
	})
}

// checkGetFlags rejects contradictory output options.
func checkGetFlags(cmd *cli.Command) error {
	switch {
	case cmd.Bool("print-value-only") && (cmd.Bool("keys-only") || outputFormat(cmd) != cmdline.FormatSimple):
		return program.Usage(cmd, "--print-value-only cannot be combined with --keys-only, --json or --output")
	case cmd.Bool("decode") && (cmd.Bool("keys-only") || cmd.Bool("count-only") || outputFormat(cmd) == cmdline.FormatJSON):
		return program.Usage(cmd, "--decode cannot be combined with --keys-only, --count-only or --json")
	case cmd.Bool("reveal") && !cmd.Bool("decode"):
		return program.Usage(cmd, "--reveal requires --decode")
	}
	return nil
}

// decodeValues replaces values with their readable form if --decode is set. On a terminal, that is the default for
// Kubernetes' binary formats.
func decodeValues(cmd *cli.Command, kvs []*mvccpb.KeyValue) {
	automatic := !cmd.IsSet("decode") && isTerminal(cmd.Root().Writer)
	if !cmd.Bool("decode") && !automatic {
		return
	}
	for _, kv := range kvs {
		text := render.Value(string(kv.Key), string(kv.Value), cmd.Bool("reveal"))
		switch {
		case text.Hidden:
			text.Body = "(this Secret is hidden; show it with --decode --reveal)"
		case automatic && text.Format != render.FormatKubernetes && text.Format != render.FormatEncrypted:
			continue
		case text.Format == render.FormatEncrypted:
			text.Body = text.Title
		case text.Truncated:
			text.Body += "(truncated)"
		}
		kv.Value = []byte(strings.TrimSuffix(text.Body, "\n"))
	}
}

// countV3 implements "get --count-only".
func countV3(ctx context.Context, cmd *cli.Command, c *client.Client, key, end []byte) error {
	if cmd.Bool("keys-only") || cmd.Bool("print-value-only") || cmd.IsSet("limit") {
		return program.Usage(cmd, "--count-only cannot be combined with --keys-only, --print-value-only or --limit")
	}
	request := &pb.RangeRequest{Key: key, RangeEnd: end, Revision: int64Flag(cmd, "rev"), CountOnly: true}
	response := new(pb.RangeResponse)
	if err := c.ReadV3(ctx, "kv/range", request, response); err != nil {
		return requestError(describeV3(cmd), c, err)
	}
	if response.Count == 0 {
		warnEmpty(cmd, hintV2(ctx, c, cmd.Args().First()))
	}
	return printV3(cmd, response, fmt.Sprintln(response.Count))
}

// leaseTTLs returns the remaining seconds of the keys' leases by ID. As in etcd, the TTL of an expired lease is -1.
func leaseTTLs(ctx context.Context, c *client.Client, kvs []*mvccpb.KeyValue) (map[int64]int64, error) {
	ttls := map[int64]int64{}
	for _, kv := range kvs {
		if _, known := ttls[kv.Lease]; known || kv.Lease == 0 {
			continue
		}
		response := new(pb.LeaseTimeToLiveResponse)
		if err := c.ReadV3(ctx, "lease/timetolive", &pb.LeaseTimeToLiveRequest{ID: kv.Lease}, response); err != nil {
			return nil, err
		}
		ttls[kv.Lease] = response.TTL
	}
	return ttls, nil
}

// lsV3 implements "ls".
func lsV3(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	if _, err := program.Arguments(cmd, 0, 1); err != nil {
		return err
	}
	keysOnly := cmd.Bool("keys-only") || outputFormat(cmd) != cmdline.FormatJSON
	request := &pb.RangeRequest{KeysOnly: keysOnly, Revision: int64Flag(cmd, "rev")}
	request.Key, request.RangeEnd = client.PrefixRange(cmd.Args().First())
	response, err := readRange(ctx, c, request)
	if err != nil {
		return requestError(describeV3(cmd), c, err)
	}
	if len(response.Kvs) == 0 {
		warnEmpty(cmd, hintV2(ctx, c, cmd.Args().First()))
	}
	if outputFormat(cmd) == cmdline.FormatJSON {
		return printJSONV3(cmd, response)
	}
	return writeEach(cmd.Root().Writer, response.Kvs, func(text []byte, kv *mvccpb.KeyValue) []byte {
		return appendLine(text, printableKey(string(kv.Key)))
	})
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
			TargetUnion: &pb.Compare_ModRevision{ModRevision: int64Flag(cmd, indexFlag)},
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

// leaseOf returns the lease that --lease specifies, a new lease for --ttl, or 0 if neither flag is set.
func leaseOf(ctx context.Context, cmd *cli.Command, c *client.Client) (int64, error) {
	if cmd.IsSet("lease") {
		if cmd.IsSet("ttl") {
			return 0, program.Usage(cmd, "--ttl creates a new lease, so it cannot be combined with --lease")
		}
		id, err := strconv.ParseInt(cmd.String("lease"), 16, 64)
		if err != nil {
			return 0, program.Usage(cmd, "--lease %q is not a hexadecimal lease ID", cmd.String("lease"))
		}
		return id, nil
	}
	ttl := int64Flag(cmd, "ttl")
	if ttl == 0 {
		return 0, nil
	}
	granted := new(pb.LeaseGrantResponse)
	if err := c.WriteV3(ctx, "lease/grant", &pb.LeaseGrantRequest{TTL: ttl}, granted); err != nil {
		return 0, requestError(describeV3(cmd), c, err)
	}
	return granted.ID, nil
}

// putV3 implements "put".
func putV3(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	key, value, err := keyAndValue(cmd)
	if err != nil {
		return err
	}
	lease, err := leaseOf(ctx, cmd, c) // if the write fails, a new lease expires unused
	if err != nil {
		return err
	}
	put := &pb.PutRequest{Key: []byte(key), Value: []byte(value), Lease: lease, PrevKv: cmd.Bool("prev-kv")}
	op := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
	response, err := writeV3(ctx, cmd, c, "swap-with-value", "swap-with-index", op)
	if err != nil {
		return err
	}
	revision := response.GetHeader().GetRevision()
	if createdAt(ctx, c, key, revision) {
		warnCreated(cmd, hintV2(ctx, c, key))
	}

	text := "OK\n"
	if outputFormat(cmd) == cmdline.FormatExtended {
		text = fmt.Sprintf("Key: %s\nMod-Revision: %d\nLease: %x\n\n%s\n", printableKey(key), revision, lease, value)
	}
	previous := response.Responses[0].GetResponsePut().GetPrevKv()
	text += string(keyFormatOf(cmd, response.Header).append(nil, previous))
	return printV3(cmd, &pb.PutResponse{Header: response.Header, PrevKv: previous}, text)
}

// createdAt reports whether a key is known to have been created at a revision. This is a separate request, because a
// write must not require read permission.
func createdAt(ctx context.Context, c *client.Client, key string, revision int64) bool {
	request := &pb.RangeRequest{Key: []byte(key), KeysOnly: true, Serializable: true}
	response := new(pb.RangeResponse)
	err := c.ReadV3(ctx, "kv/range", request, response)
	return err == nil && len(response.Kvs) == 1 && response.Kvs[0].CreateRevision == revision
}

// deletedRange returns the key range that the command line of "del" selects.
func deletedRange(cmd *cli.Command) (key, end []byte, _ error) {
	if cmd.Bool("all") {
		if cmd.Args().Present() || cmd.Bool("prefix") {
			return nil, nil, program.Usage(cmd, "--all cannot be combined with KEY or --prefix")
		}
		key, end = client.PrefixRange("")
		return key, end, nil
	}
	if cmd.NArg() > 1 { // etcdctl accepts RANGE_END here
		return nil, nil, program.Usage(cmd, "unexpected argument %q; %s", cmd.Args().Get(1), cmdline.DeleteRangeAdvice)
	}
	args, err := program.Arguments(cmd, 1, 1, "KEY")
	if err != nil {
		return nil, nil, err
	}
	return v3Range(cmd, args)
}

// delV3 implements "del". It fails if no key was deleted.
func delV3(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	key, end, err := deletedRange(cmd)
	if err != nil {
		return err
	}
	hasCondition := cmd.IsSet("with-value") || cmd.IsSet("with-index")
	if end != nil && hasCondition {
		return program.Usage(cmd, "--prefix and --all cannot be combined with a condition")
	}
	if cmd.Bool("all") {
		if err := confirmRemoval(ctx, cmd, "all v3 keys"); err != nil {
			return err
		}
	}
	request := &pb.DeleteRangeRequest{Key: key, RangeEnd: end, PrevKv: cmd.Bool("prev-kv")}
	op := &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: request}}
	response, err := writeV3(ctx, cmd, c, "with-value", "with-index", op)
	if err != nil {
		return err
	}
	result := response.Responses[0].GetResponseDeleteRange()
	if result.GetDeleted() == 0 {
		return v3NotFoundError(ctx, cmd, c)
	}
	result.Header = response.Header
	previous := keyFormatOf(cmd, response.Header).append(nil, result.PrevKvs...)
	return printV3(cmd, result, fmt.Sprintf("%d\n%s", result.Deleted, previous))
}
