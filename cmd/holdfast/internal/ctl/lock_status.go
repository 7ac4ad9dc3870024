package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"holdfast/cmd/internal/program"
	"holdfast/httpd/inspect"
	"holdfast/internal/client"

	"github.com/urfave/cli/v3"
)

// lockStatus implements "lock --status".
func lockStatus(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	if cmd.NArg() > 1 || cmd.IsSet("ttl") || cmd.IsSet("no-wait") {
		return program.Usage(cmd, "--status cannot be combined with COMMAND, --ttl or --no-wait")
	}
	name := cmd.Args().First()
	listing := name == "" || cmd.Bool("prefix")
	query := url.Values{"name": {name}}
	if listing {
		query = url.Values{"prefix": {name}}
	}
	found, err := decodeResponse[inspect.Locks](c.Get(ctx, "/v1/locks", query))
	switch {
	case err != nil:
		return requestError(describeV3(cmd), c, err)
	case listing:
		return printTextOrJSON(cmd, found, describeLocks(found))
	case len(found.Locks) == 0:
		err := codedError{error: errors.New("the lock is not held"), code: exitNotFound}
		return commandError("lock", printableKey(name), err, `list all locks with "holdfast lock --status"`)
	}
	return printTextOrJSON(cmd, found, describeLock(found.Locks[0], found.Time))
}

// describeLocks returns a table with one row per lock.
func describeLocks(found inspect.Locks) string {
	if len(found.Locks) == 0 {
		return "No locks found. For other leased keys, see \"holdfast lease list\".\n"
	}
	var text strings.Builder
	table := newTable(&text, columnGap)
	fmt.Fprintln(table, "NAME\tWAITERS\tHELD FOR\tHOLDER\tLEASE\tRENEWED\tEXPIRES IN\tVALUE")
	for _, l := range found.Locks {
		holder := contenderColumns(l.Holder)
		if l.Incomplete {
			holder = "unknown\t-\t-\t-\t-"
		}
		fmt.Fprintf(table, "%s\t%d\t%s\t%s\n", printableKey(string(l.Name)), l.WaiterCount, heldFor(l, found.Time), holder)
	}
	_ = table.Flush() // writes to a strings.Builder cannot fail
	if found.More {
		text.WriteString("More locks are held; select them with --prefix.\n")
	}
	return text.String()
}

// describeLock returns a table of a lock's holder and waiters, and how to release the lock.
func describeLock(l inspect.Lock, now time.Time) string {
	var text strings.Builder
	table := newTable(&text, columnGap)
	fmt.Fprintln(table, "STATE\tDURATION\tCLIENT\tLEASE\tRENEWED\tEXPIRES IN\tVALUE")
	fmt.Fprintf(table, "holder\t%s\t%s\n", heldFor(l, now), contenderColumns(l.Holder))
	for i, waiter := range l.Waiters {
		fmt.Fprintf(table, "waiter %d\t%s\t%s\n", i+1, formatElapsed(waiter.Requested, now), contenderColumns(waiter))
	}
	_ = table.Flush() // writes to a strings.Builder cannot fail
	if omitted := l.WaiterCount - len(l.Waiters); omitted > 0 {
		fmt.Fprintf(&text, "... and %d more\n", omitted)
	}

	switch {
	case l.Incomplete:
		text.WriteString("\nThe lock has too many keys to examine, so the actual holder may be missing.\n")
	case l.Holder.Lease == nil:
		fmt.Fprintf(&text, "\nThe key %s has no lease, so it blocks the lock until it is deleted.\n",
			printableExcerpt(l.Holder.Key))
	default:
		fmt.Fprintf(&text, "\nTo release the lock, stop its holder, or run: holdfast lease revoke %v\n", l.Holder.Lease.ID)
	}
	return text.String()
}

// contenderColumns returns the client, lease, last renewal, remaining time and value, separated by tabs.
func contenderColumns(c inspect.Contender) string {
	lease := "none\t-\tnever"
	if l := c.Lease; l != nil {
		lease = fmt.Sprintf("%v\t%v ago\t%v", l.ID, roundMillis(l.IdleMillis), roundMillis(l.RemainingMillis))
	}
	return c.Client.String() + "\t" + lease + "\t" + cmp.Or(printableExcerpt(c.Value), "-")
}

// heldFor returns how long a lock has been held. After a compaction, only the time of the request may be known.
func heldFor(l inspect.Lock, now time.Time) string {
	if l.Acquired.IsZero() && !l.Holder.Requested.IsZero() {
		return "up to " + formatElapsed(l.Holder.Requested, now)
	}
	return formatElapsed(l.Acquired, now)
}

func formatElapsed(since, now time.Time) string {
	if since.IsZero() {
		return "unknown"
	}
	return max(now.Sub(since), 0).Round(time.Second).String()
}

// describeHolder returns a message that identifies the client that holds the lock. It omits the client if the lock was
// just released or the request fails, as it does with etcd, because the result of --no-wait is the same.
func (l *lock) describeHolder(ctx context.Context) string {
	const held = "the lock is held"
	found, err := decodeResponse[inspect.Locks](l.client.Get(ctx, "/v1/locks", url.Values{"name": {l.name}}))
	if err != nil || len(found.Locks) == 0 {
		return held
	}
	status := found.Locks[0]
	holder := status.Holder
	if status.Incomplete || holder.Revision >= l.token {
		return held
	}
	if holder.Lease == nil {
		return fmt.Sprintf("%s by the key %s, which has no lease", held, printableExcerpt(holder.Key))
	}
	who := holder.Client.String()
	if len(holder.Value.Bytes) > 0 {
		who += ", " + printableExcerpt(holder.Value)
	}
	return fmt.Sprintf("%s by %s (lease %v, duration %s)", held, who, holder.Lease.ID, heldFor(status, found.Time))
}
