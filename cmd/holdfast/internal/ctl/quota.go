package ctl

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/daemoncmd"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/etcdv2"
	"holdfast/internal/client"
	"holdfast/internal/render"
	"holdfast/kernel"

	"github.com/dustin/go-humanize"
	"github.com/urfave/cli/v3"
)

func quotaCommand() *cli.Command {
	return &cli.Command{
		Name: "quota", Category: cmdline.CategoryCluster,
		Usage: "manage the storage quota",
		Commands: []*cli.Command{
			{Name: "get", Usage: "show the store's size and quota", Action: quotaGet},
			{
				Name: "set", Usage: "change the quota", ArgsUsage: "SIZE", Action: quotaSet,
				Flags: []cli.Flag{
					&cli.BoolFlag{Name: "yes", Usage: "skip the confirmation prompt", Local: true},
				},
				Description: "SIZE is a number of bytes with an optional unit, such as 512MiB or 4GB. It applies until you\n" +
					"change it, regardless of flags and restarts. Lowering the quota never deletes keys.\n\n" +
					"0 restores the default: what a majority of the voters can hold, up to --quota-backend-bytes.",
			},
		},
	}
}

func duCommand() *cli.Command {
	return &cli.Command{
		Name: "du", Category: cmdline.CategoryKeys, ArgsUsage: "[PREFIX]", Action: du,
		Usage: "show which keys use the most space",
		Flags: []cli.Flag{
			&cmdline.NumberFlag{
				Name:   "limit",
				Config: cmdline.ParseNumber,
				Value:  etcdv2.DefaultUsageEntries,
				Usage:  "`NUMBER` of entries to show, at most 1000",
				Local:  true,
			},
			impliedFlag("prefix"),
		},
		Description: "Keys are grouped by the text up to the next slash after PREFIX. With --api 2, PREFIX is a\ndirectory.",
	}
}

func formatSize(bytes int64) string { return humanize.IBytes(uint64(bytes)) }

func describeQuota(q etcdv2.Quota) string {
	if q.QuotaBytes == 0 {
		return fmt.Sprintf("The store uses %s, and has no quota yet.\n", formatSize(q.SizeBytes))
	}
	return fmt.Sprintf("The store uses %s of its quota of %s (%d%%).\n",
		formatSize(q.SizeBytes), formatSize(q.QuotaBytes), 100*q.SizeBytes/q.QuotaBytes)
}

// explainQuota is like describeQuota, but adds what determines the quota and how to raise it.
func explainQuota(q etcdv2.Quota) string {
	return describeQuota(q) + fmt.Sprintf("The quota is %s.\nFor more space, %s.\n", q.Source, q.Advice)
}

// quotaAdvice returns the cluster's advice on raising its quota, or a command that shows it.
func quotaAdvice(c *client.Client) string {
	// The advice only adds to another error, so a failure to get it is not reported.
	quota, err := decodeResponse[etcdv2.Quota](c.Get(context.Background(), "/v2/quota", nil))
	if err != nil || quota.Advice == "" {
		return `raise the quota (see "holdfast quota get")`
	}
	return quota.Advice
}

// noteKeptQuota prints the result of "quota set" that remains in effect after a restore or recovery, unless it is 0.
func noteKeptQuota(cmd *cli.Command, bytes int64) {
	if bytes != 0 {
		cmdline.Note(cmd, `The quota remains %s, as set by "holdfast quota set", regardless of --%s.`, formatSize(bytes), kernel.SettingQuota)
	}
}

func quotaGet(ctx context.Context, cmd *cli.Command) error {
	return requestReport(ctx, cmd, explainQuota, func(c *client.Client) (client.Response, error) {
		return c.Get(ctx, "/v2/quota", nil)
	})
}

func quotaSet(ctx context.Context, cmd *cli.Command) error {
	text, err := nameArgument(cmd, "the size")
	if err != nil {
		return err
	}
	bytes, err := daemoncmd.ParseQuota(text)
	if err != nil {
		return program.Usage(cmd, "%q: %v; %s", text, err, daemoncmd.QuotaAdvice)
	}
	c, err := newClient(cmd)
	if err != nil {
		return err
	}
	defer c.Close()

	if err := checkQuotaHoldsStore(ctx, cmd, c, bytes); err != nil {
		return err
	}
	query := url.Values{"bytes": {strconv.FormatInt(bytes, 10)}}
	response, err := c.Write(ctx, http.MethodPut, "/v2/quota", query, nil)
	if rejection, ok := errors.AsType[*client.StoreError](err); ok && rejection.Status == http.StatusConflict {
		cmdline.Warn(cmd, "warning: %s", strings.TrimSuffix(rejection.Message, etcdv2.ForceQuotaAdvice))
		if err := confirmQuota(ctx, cmd, bytes); err != nil {
			return err
		}
		query.Set("force", "true")
		response, err = c.Write(ctx, http.MethodPut, "/v2/quota", query, nil)
	}
	quota, err := decodeResponse[etcdv2.Quota](response, err)
	if err != nil {
		return requestError("quota set", c, err)
	}
	return printResponse(cmd, response.Body, describeQuota(quota))
}

// checkQuotaHoldsStore warns about a quota below the store's size, which usually means that the unit is missing. On a
// terminal, it also prompts for confirmation.
func checkQuotaHoldsStore(ctx context.Context, cmd *cli.Command, c *client.Client, bytes int64) error {
	current, err := decodeResponse[etcdv2.Quota](c.Get(ctx, "/v2/quota", nil))
	if err != nil {
		return requestError("quota set", c, err)
	}
	if bytes == 0 || bytes >= current.SizeBytes {
		return nil
	}
	cmdline.Warn(cmd, "warning: the store already uses %s, so a quota of %s rejects new keys and leases, and may compact the history",
		formatSize(current.SizeBytes), formatSize(bytes))
	if !isInteractive(cmd) {
		return nil
	}
	return confirmQuota(ctx, cmd, bytes)
}

// confirmQuota prompts for confirmation of a new quota, unless --yes is set.
func confirmQuota(ctx context.Context, cmd *cli.Command, bytes int64) error {
	if cmd.Bool("yes") {
		return nil
	}
	retry := newCommandLine(cmd, "quota set").enable("yes").keys(cmd.Args().First(), false /* isPrefix */)
	if err := confirm(ctx, cmd, "Set the quota to "+formatSize(bytes)+" anyway?", retry.String()); err != nil {
		return fmt.Errorf("quota set: %w", err)
	}
	return nil
}

// du implements "holdfast du".
func du(ctx context.Context, cmd *cli.Command) error {
	if _, err := program.Arguments(cmd, 0, 1); err != nil {
		return err
	}
	limit := cmd.Uint64("limit")
	if limit < 1 || limit > etcdv2.MaxUsageEntries {
		return program.Usage(cmd, "--limit must be between 1 and %d", etcdv2.MaxUsageEntries)
	}
	return requestReport(ctx, cmd, describeUsage, func(c *client.Client) (client.Response, error) {
		query := url.Values{"limit": {strconv.FormatUint(limit, 10)}}
		if usesV2(cmd) {
			return c.Get(ctx, "/v2/usage"+path.Join("/", cmd.Args().First()), query)
		}
		query.Set("v3", cmd.Args().First())
		response, err := c.Get(ctx, "/v2/usage", query)
		if err == nil && cmd.Args().Present() { // without a prefix, the table has a row for the v2 keys
			key, end := client.PrefixRange(cmd.Args().First())
			warnIfOnlyV2(ctx, cmd, c, key, end)
		}
		return response, err
	})
}

// describeUsage formats the table that "holdfast du" prints, followed by the quota.
func describeUsage(usage etcdv2.Usage) string {
	var text strings.Builder
	table := newTable(&text, columnGap)
	fmt.Fprintln(table, "SIZE\tNODES\tKEY")
	printRow := func(entry etcdv2.UsageEntry, name string) {
		fmt.Fprintf(table, "%s\t%d\t%s\n", formatSize(entry.Bytes), entry.Nodes, name)
	}
	for _, entry := range usage.Children {
		name := entry.Key
		if !render.IsPrintable(name) || printableKey(name) != name {
			name = strconv.Quote(name) // key names are untrusted input
		} else if entry.Dir {
			name += "/"
		}
		printRow(entry, name)
	}
	if usage.OmittedChildren > 0 {
		printRow(usage.Omitted, fmt.Sprintf("(%d more; see --limit)", usage.OmittedChildren))
	}

	// For the root, also list the data outside the key space, so that the total equals the store's size.
	isRoot := usage.Total.Key == "/" && usage.Total.Dir
	if isRoot && usage.V3.Bytes > 0 {
		printRow(usage.V3, `(v3 keys; see "holdfast --api 3 du")`)
		usage.Total.Bytes += usage.V3.Bytes
		usage.Total.Nodes += usage.V3.Nodes
	}
	isV3Root := usage.Total.Key == ""
	if isRoot || isV3Root {
		for _, leases := range usage.Leases {
			fmt.Fprintf(table, "%s\t-\t(%s)\n", formatSize(leases.Bytes), describeLeases(leases))
			usage.Total.Bytes += leases.Bytes
		}
	}
	other := usage.SizeBytes - usage.Total.Bytes
	if (isRoot || isV3Root) && other > 0 {
		label := "(users, roles, tokens and secrets)"
		if isV3Root {
			label = `(v2 keys, users, roles, tokens and secrets; see "holdfast --api 2 du")`
		}
		fmt.Fprintf(table, "%s\t-\t%s\n", formatSize(other), label)
		usage.Total.Bytes += other
	}
	printRow(usage.Total, "total")
	_ = table.Flush() // writes to a strings.Builder cannot fail
	return text.String() + "\n" + describeQuota(usage.Quota)
}

// describeLeases returns the label of a row of leases in the table of "holdfast du".
func describeLeases(leases etcdv2.LeaseUsage) string {
	if leases.Owner == "" {
		return fmt.Sprintf("leases: %d", leases.Count)
	}
	return fmt.Sprintf("leases of %q: %d", leases.Owner, leases.Count)
}

// requestReport sends a request and prints the response, either as raw JSON or formatted by describe.
func requestReport[T any](
	ctx context.Context,
	cmd *cli.Command,
	describe func(T) string,
	request func(*client.Client) (client.Response, error),
) error {
	c, err := newClient(cmd)
	if err != nil {
		return err
	}
	defer c.Close()
	response, err := request(c)
	if err != nil {
		return keyError(ctx, cmd, c, program.CommandName(cmd), err)
	}
	var report T
	if json.Unmarshal(response.Body, &report) != nil {
		return commandError(program.CommandName(cmd), response.Endpoint, errors.New("unexpected response"),
			"specify the client address of a member with --endpoints")
	}
	return printResponse(cmd, response.Body, describe(report))
}
