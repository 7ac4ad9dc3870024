package ctl

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/inspect"
	"holdfast/internal/client"

	"github.com/urfave/cli/v3"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

func leaseCommand() *cli.Command {
	return &cli.Command{
		Name: "lease", Category: cmdline.CategoryWatch,
		Usage: "list, inspect and revoke leases",
		Commands: []*cli.Command{
			{
				Name: "list", Usage: "list leases with their owners and keys", ArgsUsage: "[PREFIX]",
				Description: "PREFIX selects the keys that start with it, and their leases. Without the root role, you see\n" +
					"your own leases, and the leases of the keys that you can read.\n\n" +
					"To see which leases hold locks, run \"holdfast lock --status\".",
				Action: withClient(leaseList),
			},
			{
				Name: "show", Usage: "show a lease's owner, last renewal, remaining time and keys", ArgsUsage: "ID",
				Description: "ID is hexadecimal, as in etcdctl. If the lease is not found, the exit code is 3.",
				Action:      withClient(leaseShow),
			},
			{
				Name: "revoke", Usage: "revoke a lease, which deletes its keys and releases its locks", ArgsUsage: "ID",
				Description: "This requires write permission for all keys of the lease. It does not stop the client, which\n" +
					"may act as if it held its locks until it detects the loss.",
				Flags:  []cli.Flag{removalFlag()},
				Action: withClient(leaseRevoke),
			},
		},
	}
}

// leaseList implements "lease list".
func leaseList(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	if _, err := program.Arguments(cmd, 0, 1); err != nil {
		return err
	}
	leases, err := readLeases(ctx, c, url.Values{"prefix": {cmd.Args().First()}})
	if err != nil {
		return requestError(describeV3(cmd), c, err)
	}
	var text strings.Builder
	table := newTable(&text, columnGap)
	fmt.Fprintln(table, "ID\tOWNER\tTTL\tRENEWED\tEXPIRES IN\tKEYS")
	for _, l := range leases {
		fmt.Fprintf(table, "%v\t%s\t%v\t%v ago\t%v\t%s\n", l.ID, l.Owner,
			time.Duration(l.TTL)*time.Second, roundMillis(l.IdleMillis), roundMillis(l.RemainingMillis), summarizeKeys(l))
	}
	_ = table.Flush() // writes to a strings.Builder cannot fail
	return printTextOrJSON(cmd, inspect.Leases{Leases: leases}, text.String())
}

// readLeases returns all pages of the leases that query selects.
func readLeases(ctx context.Context, c *client.Client, query url.Values) ([]inspect.Lease, error) {
	leases := []inspect.Lease{}
	for {
		page, err := decodeResponse[inspect.Leases](c.Get(ctx, "/v1/leases", query))
		if err != nil {
			return nil, err
		}
		leases = append(leases, page.Leases...)
		if !page.More || len(page.Leases) == 0 {
			return leases, nil
		}
		query.Set("after", leases[len(leases)-1].ID.String())
	}
}

// summarizeKeys returns the first key of a lease, and the number of the others.
func summarizeKeys(l inspect.Lease) string {
	switch len(l.Keys) {
	case 0:
		return "-"
	case 1:
		return printableExcerpt(l.Keys[0])
	}
	return fmt.Sprintf("%s and %d more", printableExcerpt(l.Keys[0]), l.KeyCount-1)
}

// leaseShow implements "lease show".
func leaseShow(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	id, err := leaseArgument(cmd)
	if err != nil {
		return err
	}
	leases, err := readLeases(ctx, c, url.Values{"id": {id.String()}})
	if err != nil {
		return requestError(describeV3(cmd), c, err)
	}
	if len(leases) == 0 {
		return leaseNotFound(cmd, id)
	}
	return printTextOrJSON(cmd, leases[0], describeLease(leases[0]))
}

func describeLease(l inspect.Lease) string {
	var text strings.Builder
	fmt.Fprintf(&text, "Lease:       %v\n", l.ID)
	fmt.Fprintf(&text, "Owner:       %s\n", l.Owner)
	if !l.Granted.IsZero() {
		fmt.Fprintf(&text, "Granted:     %s\n", formatTime(l.Granted))
	}
	fmt.Fprintf(&text, "TTL:         %v\n", time.Duration(l.TTL)*time.Second)
	fmt.Fprintf(&text, "Renewed:     %v ago\n", roundMillis(l.IdleMillis))
	fmt.Fprintf(&text, "Expires in:  %v\n", roundMillis(l.RemainingMillis))
	fmt.Fprintf(&text, "Keys:        %d\n", l.KeyCount)
	for _, key := range l.Keys {
		fmt.Fprintf(&text, "  %s\n", printableExcerpt(key))
	}
	if omitted := l.KeyCount - len(l.Keys); omitted > 0 {
		fmt.Fprintf(&text, "  ... and %d more\n", omitted)
	}
	return text.String()
}

// leaseRevoke implements "lease revoke". Without a terminal it does not prompt, so that scripts for etcdctl keep working.
func leaseRevoke(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	id, err := leaseArgument(cmd)
	if err != nil {
		return err
	}
	if isInteractive(cmd) && !cmd.Bool("yes") {
		if err := confirmRevocation(ctx, cmd, c, id); err != nil {
			return err
		}
	}
	err = c.WriteV3(ctx, "lease/revoke", &pb.LeaseRevokeRequest{ID: int64(id)}, new(pb.LeaseRevokeResponse))
	if errors.Is(err, rpctypes.ErrLeaseNotFound) {
		return leaseNotFound(cmd, id)
	}
	if err != nil {
		return requestError(describeV3(cmd), c, err)
	}
	return write(cmd.Root().Writer, fmt.Appendf(nil, "Lease %v revoked\n", id))
}

// confirmRevocation shows a lease, if the user may see it, and prompts for confirmation.
func confirmRevocation(ctx context.Context, cmd *cli.Command, c *client.Client, id inspect.LeaseID) error {
	leases, err := readLeases(ctx, c, url.Values{"id": {id.String()}})
	if err != nil {
		return requestError(describeV3(cmd), c, err)
	}
	question := "Revoke the lease and delete its keys?"
	if len(leases) > 0 {
		question = describeLease(leases[0]) + question
	}
	if err := confirm(ctx, cmd, question, fmt.Sprintf("%s --yes %v", cmd.FullName(), id)); err != nil {
		return fmt.Errorf("%s: %w", describeV3(cmd), err)
	}
	return nil
}

func leaseArgument(cmd *cli.Command) (inspect.LeaseID, error) {
	args, err := program.Arguments(cmd, 1, 1, "ID")
	if err != nil {
		return 0, err
	}
	id, err := inspect.ParseLeaseID(args[0])
	if err != nil {
		return 0, program.Usage(cmd, "%v", err)
	}
	return id, nil
}

func leaseNotFound(cmd *cli.Command, id inspect.LeaseID) error {
	err := codedError{error: errors.New("lease not found"), code: exitNotFound}
	return commandError(program.CommandName(cmd), id.String(), err, `it may have expired; check "holdfast lease list"`)
}

// roundMillis converts milliseconds to a duration of whole seconds.
func roundMillis(millis int64) time.Duration {
	return (time.Duration(millis) * time.Millisecond).Round(time.Second)
}

func printableExcerpt(e inspect.Excerpt) string {
	text := printableKey(string(e.Bytes))
	if e.Truncated {
		text += "..."
	}
	return text
}
