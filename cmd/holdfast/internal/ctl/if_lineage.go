package ctl

import (
	"errors"
	"fmt"
	"regexp"

	"holdfast/cmd/internal/program"
	"holdfast/node"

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

// skipRepeatedRestore is like skipUnlessLineage for the steps of an offline restore. It skips only a member whose cluster has
// started, because the members that are restored on the other volumes would not join one that has not.
func skipRepeatedRestore(cmd *cli.Command, dir string) (skipped bool, _ error) {
	reason := checkIfLineage(cmd, dir)
	if errors.Is(reason, node.ErrNoLineage) {
		return false, nil
	}
	if !errors.Is(reason, node.ErrOtherLineage) {
		return false, reason
	}
	switch justRecovered, err := node.JustRecovered(dir); {
	case err != nil:
		return false, err
	case justRecovered:
		err := codedError{error: errors.New("holds a member from a recovery whose cluster has not started yet"), code: exitCondition}
		return false, commandError("snapshot "+cmd.Name, dir, err,
			"nothing was changed; start that cluster without any restored members, which would serve as a second cluster")
	}
	return true, reportSkipped(cmd, reason)
}

// skipRepeatedRebuild applies skipRepeatedRestore to "snapshot save --from", so that a skipped restore needs no backup.
func skipRepeatedRebuild(cmd *cli.Command) (skipped bool, _ error) {
	if cmd.IsSet("if-lineage") != (cmd.String("data-dir") != "") {
		return false, program.Usage(cmd, "--if-lineage and --data-dir must be used together")
	}
	return skipRepeatedRestore(cmd, cmd.String("data-dir"))
}

// requireNewestLineage fails if the backup has a later lineage than --if-lineage. An empty data directory cannot show that the
// lineage has been replaced already.
func (l *backupLocation) requireNewestLineage() error {
	if !l.cmd.IsSet("if-lineage") || len(l.catalog) == 0 {
		return nil
	}
	lineage, newest := l.cmd.String("if-lineage")[:lineageNameLength], l.catalog[len(l.catalog)-1].Name
	if newest == lineage {
		return nil
	}
	err := codedError{error: fmt.Errorf("the newest lineage in the backup is %s, not %s", newest, lineage), code: exitCondition}
	return commandError("snapshot save", l.name, err,
		"nothing was changed; to replace that lineage, specify --if-lineage "+newest+", or recoverLineage in the Helm chart")
}

func reportSkipped(cmd *cli.Command, reason error) error {
	return write(cmd.Root().Writer, fmt.Appendf(nil, "Nothing was changed, because %v.\n", reason))
}
