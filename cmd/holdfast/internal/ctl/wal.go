package ctl

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/node"
	"holdfast/wal"

	"github.com/urfave/cli/v3"
)

func walCommand() *cli.Command {
	return &cli.Command{
		Name: "wal", Category: cmdline.CategoryLocal,
		Usage: "examine a member's write-ahead log",
		Commands: []*cli.Command{
			{
				Name: "inspect", Usage: "print the contents of each log file and any errors",
				ArgsUsage: "DIR", Description: "DIR is a data directory or its raft subdirectory. No files are modified.",
				Action: walInspect,
			},
			{
				Name:      "verify",
				Usage:     "check the log and snapshots for corruption",
				ArgsUsage: "DIR",
				Description: "DIR is a data directory or its raft subdirectory. No files are modified.\n" +
					"On a running member, a write in progress may be reported as an interrupted write.",
				Action: walVerify,
			},
		},
	}
}

func walInspect(_ context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 1, 1, "DIR")
	if err != nil {
		return err
	}
	if err := wal.Inspect(cmd.Root().Writer, logRoot(args[0])); err != nil {
		return fmt.Errorf("wal %w", err)
	}
	return nil
}

func walVerify(ctx context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 1, 1, "DIR")
	if err != nil {
		return err
	}
	stopProgress := showActivity(ctx, cmd, "Verifying the log")
	report, err := wal.Verify(logRoot(args[0]))
	stopProgress()
	if wal.IsDamage(err) {
		return fmt.Errorf("wal %w; do not delete anything; see docs/guides/troubleshooting.md", err)
	}
	if err != nil {
		return fmt.Errorf("wal %w", err)
	}
	if outputFormat(cmd) == cmdline.FormatJSON {
		document, err := json.Marshal(report)
		if err != nil {
			return fmt.Errorf("encode report: %w", err)
		}
		return printRaw(cmd.Root().Writer, document)
	}
	return write(cmd.Root().Writer, describeReport(report))
}

// describeReport formats the report for a directory that passed verification.
func describeReport(report wal.Report) []byte {
	var text bytes.Buffer
	switch {
	case report.Reset != 0:
		fmt.Fprintf(&text, "log: reset to index %d is in progress\n", report.Reset)
	case report.LastIndex == 0:
		fmt.Fprintf(&text, "log: no entries\n")
	default:
		fmt.Fprintf(&text, "log: entries %d to %d, %d bytes in %d segments\n",
			report.FirstIndex, report.LastIndex, report.Bytes, report.Segments)
	}
	if report.InterruptedWrite != "" {
		fmt.Fprintf(&text, "log: ends with an interrupted write, which will be truncated at the next start: %s\n",
			report.InterruptedWrite)
	}
	fmt.Fprintf(&text, "term: %d\n", report.Term)
	for _, snapshot := range report.Snapshots {
		fmt.Fprintf(&text, "snapshot: %s\n", snapshot)
	}
	for _, note := range report.Notes {
		fmt.Fprintf(&text, "note: %s\n", note)
	}
	text.WriteString("no corruption found\n")
	return text.Bytes()
}

// logRoot returns dir, or the target of its member/ if that is a link.
func logRoot(dir string) string {
	if target := node.RaftDir(dir); target != filepath.Join(dir, "member") {
		return target
	}
	return dir
}
