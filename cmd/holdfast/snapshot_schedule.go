package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/holdfast/internal/bucket"
	"holdfast/cmd/internal/program"
	"holdfast/node/backup"
	"holdfast/node/cluster"
	"holdfast/node/schedule"
)

// scheduleFlags configure scheduled snapshots. text and number make a flag.
func scheduleFlags(text func(name, value, usage string) cli.Flag, number func(name string, value uint64, usage string) cli.Flag) []cli.Flag {
	return []cli.Flag{
		text("snapshot-location", "", "`LOCATION` (directory or s3://bucket/path) where the leader saves scheduled snapshots (default: disabled)"),
		text("snapshot-interval", "1h", "`INTERVAL` between scheduled snapshots"),
		number("snapshot-retain", 24, "`NUMBER` of scheduled snapshots to keep; 0 keeps all"),
	}
}

// scheduleOptions parses these flags. The result's Location is empty without a schedule.
func (p *optionParser) scheduleOptions(o *agentOptions) schedule.Config {
	const flag = "snapshot-location"
	c := schedule.Config{
		Location: p.optional(flag), Interval: p.duration("snapshot-interval", schedule.MinInterval),
		Retain: int(min(p.cmd.Uint64("snapshot-retain"), math.MaxInt32)),
	}
	if c.Location == "" {
		for _, other := range []string{"snapshot-interval", "snapshot-retain"} {
			if p.cmd.IsSet(other) {
				p.fail(other, "--snapshot-location is missing", "specify a directory or s3://bucket/path")
			}
		}
		return c
	}
	if _, err := parsePlace(c.Location); err != nil && p.err == nil { // without the value, which may contain credentials
		p.err = &program.UsageError{Text: fmt.Sprintf("%s: --%s: %v", program.CommandName(p.cmd), flag, err)}
	}
	if o.Mode == cluster.Client {
		p.fail(flag, "a client agent does not store data", "set this flag on the members")
	}
	return c
}

// place is a local path, or a key or prefix in a bucket.
type place struct{ bucket, path string }

// parsePlace parses a path, file:///PATH or s3://BUCKET/KEY. As in the AWS CLI, a key is literal, not percent-encoded. The
// errors do not quote the text.
func parsePlace(text string) (place, error) {
	scheme, rest, isURL := strings.Cut(text, "://")
	switch name, key, _ := strings.Cut(rest, "/"); {
	case !isURL || strings.Contains(scheme, "/"):
		return place{path: text}, nil
	case strings.EqualFold(scheme, "file") && name == "" && rest != "":
		return place{path: rest}, nil
	case !strings.EqualFold(scheme, "s3"):
		return place{}, errors.New("unsupported URL; use a path, file:///path or s3://bucket/path")
	case name == "" || strings.ContainsAny(name, ":@?"):
		return place{}, errors.New("invalid bucket name; use s3://bucket/path, and set the endpoint and credentials with AWS_ENDPOINT_URL and the other AWS variables")
	default:
		return place{name, key}, nil
	}
}

// openLocation opens a directory or a prefix in a bucket. With a writer, it creates the directory.
func openLocation(ctx context.Context, location, writer string, secret bucket.Secret) (backup.Storage, error) {
	p, err := parsePlace(location)
	if err != nil {
		return nil, err
	}
	if p.bucket != "" {
		return secret.Open(ctx, p.bucket, strings.Trim(p.path, "/"))
	}
	dir, err := filepath.Abs(p.path)
	if err == nil && writer != "" {
		err = os.MkdirAll(dir, 0o700)
	}
	if err != nil {
		return nil, err
	}
	return backup.OpenDirectory(dir, writer)
}

func snapshotListCommand() *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list the snapshots in a directory or bucket, oldest first", ArgsUsage: "LOCATION",
		Description: "This reads LOCATION directly, so it works without a running cluster.",
		Action:      snapshotList,
	}
}

func snapshotList(ctx context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 1, 1, "LOCATION")
	if err != nil {
		return err
	}
	if err := refuseFlags(cmd, "endpoints", "timeout"); err != nil {
		return err
	}
	if _, err := parsePlace(args[0]); err != nil {
		return program.Usage(cmd, "%v", err)
	}
	var files []backup.File
	storage, err := openLocation(ctx, args[0], "", bucket.Environment)
	if err == nil {
		files, err = storage.Find(ctx, schedule.Suffix, false)
		err = errors.Join(err, storage.Close())
	}
	if err != nil {
		return fail("snapshot list", args[0], err, "check that the location exists and is readable")
	}
	slices.SortStableFunc(files, func(a, b backup.File) int { return a.Modified.Compare(b.Modified) })
	type entry struct {
		File     string    `json:"file"`
		Bytes    int64     `json:"bytes"`
		Modified time.Time `json:"modified"`
	}
	entries := []entry{}
	var text bytes.Buffer
	w := tabwriter.NewWriter(&text, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "MODIFIED\tBYTES\tFILE")
	for _, f := range files {
		e := entry{strings.TrimSuffix(args[0], "/") + "/" + f.Name, f.Size, f.Modified.UTC()}
		entries = append(entries, e)
		fmt.Fprintf(w, "%s\t%d\t%s\n", e.Modified.Format(time.RFC3339), e.Bytes, e.File)
	}
	if outputFormat(cmd) == formatJSON {
		return printJSON(cmd.Root().Writer, entries)
	}
	_ = w.Flush() // a buffer accepts everything
	return write(cmd.Root().Writer, text.Bytes())
}
