package ctl

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/internal/logs"
	"holdfast/node/backup/replay"
	"holdfast/node/health"

	"github.com/dustin/go-humanize/english"
	"github.com/urfave/cli/v3"
)

// maxNamedKeyErrors is the number of files with the same key error above which only --json names them all.
const maxNamedKeyErrors = 100

// verifiedBackup is the JSON output of "snapshot inspect --from".
type verifiedBackup struct {
	OK       bool              `json:"ok"`
	Lineages []verifiedLineage `json:"lineages"`
}

// verifiedLineage describes the usable files of a lineage, and its problems.
type verifiedLineage struct {
	health.Backup
	// AgeSeconds is the age of the last recoverable point when the files were listed. It is absent if there is no such point.
	AgeSeconds *int64          `json:"age_seconds,omitempty"`
	Snapshots  int             `json:"snapshots"`
	LogFiles   int             `json:"log_files"`
	Problems   []backupProblem `json:"problems"`
}

type backupProblem struct {
	File  string `json:"file,omitempty"` // empty for a gap
	Error string `json:"error"`
}

// snapshotVerify implements "snapshot inspect --from".
func snapshotVerify(ctx context.Context, cmd *cli.Command) error {
	if cmd.Args().Present() {
		return program.Usage(cmd, "specify either FILE or --from LOCATION")
	}
	from, err := openLocation(ctx, cmd, cmd.String("from"))
	if err != nil {
		return err
	}
	defer from.storage.Close()
	lineages := from.catalog
	if cmd.IsSet("lineage") || len(lineages) == 0 {
		selected, err := from.catalog.Select(cmd.String("lineage"))
		if err != nil {
			return from.explain(err)
		}
		lineages = replay.Catalog{selected}
	}

	limitReplayMemory()
	var report verifiedBackup
	var sections []string
	var problems []error
	for _, lineage := range lineages {
		progress, stopProgress := showReplay(ctx, cmd, func(p replay.Progress) string { return describeVerifying(lineage, p) })
		reader := replay.Reader{Storage: from.storage, Lineage: lineage, Progress: progress}
		result, err := reader.Verify(ctx)
		stopProgress()
		problems = append(problems, result.Problems...)
		if err != nil {
			for _, line := range describeFileErrors(problems, 1 /* maxKeyErrors */) {
				cmdline.Warn(cmd, "%s", line)
			}
			return from.explain(fmt.Errorf("the verification is incomplete: %w", err))
		}
		report.Lineages = append(report.Lineages, summarizeVerification(result))
		sections = append(sections, describeVerification(result))
	}
	report.OK = len(problems) == 0
	if err := printTextOrJSON(cmd, report, strings.Join(sections, "\n")); err != nil || report.OK {
		return err
	}
	advice := from.accessAdvice(errors.Join(problems...),
		`if the cluster is running, protect its current data with "holdfast snapshot take"; see docs/guides/backup.md`)
	return commandError("snapshot inspect", from.name, errors.New("found "+english.Plural(len(problems), "problem", "")), advice)
}

// describeVerifying returns the progress of the verification of a lineage.
func describeVerifying(l *replay.Lineage, p replay.Progress) string {
	if p.Base.Index == 0 || len(l.Snapshots) == 0 {
		return fmt.Sprintf("Verifying the remaining log files of lineage %s: at %v", l.Name, p.At)
	}
	first := min(l.Snapshots[0].Index, p.At.Index)
	return fmt.Sprintf("Verifying lineage %s: %d%%, at %v", l.Name, 100*(p.At.Index-first)/max(p.End-first, 1), p.At)
}

func summarizeVerification(v *replay.Verification) verifiedLineage {
	ranges := v.Ranges()
	summary := verifiedLineage{
		Backup:    replay.Summarize(v.Usable.Name, ranges, v.Usable.End(), math.MaxInt),
		Snapshots: len(v.Usable.Snapshots),
		LogFiles:  len(v.Usable.Logs),
		Problems:  []backupProblem{},
	}
	if n := len(ranges); n > 0 {
		summary.AgeSeconds = new(int64(v.Listed.Sub(ranges[n-1].Last.Time) / time.Second))
	}
	for _, err := range v.Problems {
		problem := backupProblem{Error: err.Error()}
		if file, ok := errors.AsType[*replay.FileError](err); ok {
			problem = backupProblem{File: file.Name, Error: file.Err.Error()}
		}
		summary.Problems = append(summary.Problems, problem)
	}
	return summary
}

func describeVerification(v *replay.Verification) string {
	var text strings.Builder
	limit := maxNamedKeyErrors
	if len(v.Usable.Snapshots)+len(v.Usable.Logs) == 0 {
		limit = 1 // the key is wrong, rather than the files
	}
	for _, line := range describeFileErrors(v.Problems, limit) {
		fmt.Fprintf(&text, "Problem: %s\n", logs.Escape(line))
	}
	l := v.Usable
	ranges := v.Ranges()
	if len(ranges) == 0 {
		fmt.Fprintf(&text, "No snapshot of lineage %s could be verified.\n", l.Name)
		return text.String()
	}
	text.WriteString(describeRanges(l.Name, ranges, l.End()))
	fmt.Fprintf(&text, "Verified %s and %s. %s\n", english.Plural(len(l.Snapshots), "snapshot", ""),
		english.Plural(len(l.Logs), "log file", ""), describeAge(v.Listed.Sub(ranges[len(ranges)-1].Last.Time)))
	return text.String()
}
