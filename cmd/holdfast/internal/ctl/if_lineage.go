package ctl

import (
	"context"
	"errors"
	"fmt"
	"regexp"

	"holdfast/cmd/holdfast/internal/bucket"
	"holdfast/cmd/internal/program"
	"holdfast/node"
	"holdfast/node/backup/replay"

	"github.com/urfave/cli/v3"
)

// With --if-lineage, a recovery or a restore takes effect once, however often a tool runs the command: it begins a new lineage, on
// which the same command does nothing.

// lineagePattern matches a lineage, as abbreviated in a backup or in full.
var lineagePattern = regexp.MustCompile(`^[0-9a-f]{8}([0-9a-f]{24})?$`)

const lineageNameLength = 8

func ifLineageFlag() cli.Flag {
	return &cli.StringFlag{
		Name:  "if-lineage",
		Usage: "do nothing, and succeed, if the data directory holds a member of another `LINEAGE`",
		Local: true,
	}
}

// checkIfLineage applies [node.CheckLineage] if --if-lineage is set.
func checkIfLineage(cmd *cli.Command, dir string) error {
	if !cmd.IsSet("if-lineage") {
		return nil
	}
	lineage := cmd.String("if-lineage")
	if !lineagePattern.MatchString(lineage) {
		return program.Usage(cmd, `--if-lineage must have 8 or 32 lowercase hexadecimal digits; "holdfast status --json" prints the lineage_id`)
	}
	return node.CheckLineage(dir, lineage)
}

// skipUnlessLineage reports whether --if-lineage excludes the member in dir. If so, it prints the reason.
func skipUnlessLineage(cmd *cli.Command, dir string) (skipped bool, _ error) {
	err := checkIfLineage(cmd, dir)
	if errors.Is(err, node.ErrOtherLineage) || errors.Is(err, node.ErrNoLineage) {
		return true, reportSkipped(cmd, err)
	}
	return false, err
}

// skipRepeatedRestore is like skipUnlessLineage for an offline restore. An empty directory cannot show that the lineage has been
// replaced already, so the backup decides.
func skipRepeatedRestore(ctx context.Context, cmd *cli.Command, dir string) (skipped bool, _ error) {
	if cmd.IsSet("snapshot-location") && !cmd.IsSet("if-lineage") {
		return false, program.Usage(cmd, "--snapshot-location requires --if-lineage")
	}
	switch err := checkIfLineage(cmd, dir); {
	case errors.Is(err, node.ErrOtherLineage):
		return true, reportSkipped(cmd, err)
	case errors.Is(err, node.ErrNoLineage): // an earlier attempt may have restored another snapshot, so the restore must fail
		return false, nil
	case err != nil || !cmd.IsSet("snapshot-location"):
		return false, err
	}

	location := cmd.String("snapshot-location")
	if _, err := bucket.ParseLocation(location); err != nil {
		return false, program.Usage(cmd, "--snapshot-location: %v", err)
	}
	var catalog replay.Catalog
	storage, err := bucket.OpenLocation(ctx, location, "" /* writer */, bucket.Environment)
	if err == nil {
		catalog, err = replay.ListSnapshots(ctx, storage)
		err = errors.Join(err, storage.Close())
	}
	if err != nil {
		return false, commandError("snapshot restore", location, stripPath(err), "nothing was changed; check the location and its credentials")
	}
	lineage := cmd.String("if-lineage")[:lineageNameLength]
	if len(catalog) > 0 && catalog[len(catalog)-1].Name != lineage {
		newest := catalog[len(catalog)-1].Name
		err := codedError{error: fmt.Errorf("the newest lineage in the backup is %s, not %s", newest, lineage), code: exitCondition}
		return false, commandError("snapshot restore", location, err,
			"nothing was changed; to replace that lineage, specify --if-lineage "+newest+", or recoverLineage in the Helm chart")
	}
	return false, nil
}

func reportSkipped(cmd *cli.Command, reason error) error {
	return write(cmd.Root().Writer, fmt.Appendf(nil, "Nothing was changed, because %v.\n", reason))
}
