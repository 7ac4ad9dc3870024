package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"holdfast/cmd/holdfast/internal/bucket"
	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/limits"
	"holdfast/cmd/holdfast/internal/memory"
	"holdfast/cmd/holdfast/internal/snapshotfile"
	"holdfast/cmd/internal/program"
	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/backup"
	"holdfast/node/backup/replay"

	"github.com/urfave/cli/v3"
)

// loggedProgressInterval replaces progressInterval during a replay if standard error is not a terminal.
const loggedProgressInterval = 10 * time.Second

// locationFlags returns the flags with which a command reads a backup instead of a cluster.
func locationFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{
			Name:      "from",
			Usage:     "read the backup in `LOCATION`, a directory or s3://bucket/path, instead of a cluster",
			TakesFile: true,
			Local:     true,
		},
		&cli.StringFlag{Name: "lineage", Usage: "with --from, the `LINEAGE` to read, if the location has several", Local: true},
		keyFileFlag(),
	}
}

// bySource returns the action of a command that has the locationFlags. --lineage and the flags in requireFrom are rejected
// without --from.
func bySource(withoutFrom, fromLocation cli.ActionFunc, requireFrom ...string) cli.ActionFunc {
	return func(ctx context.Context, cmd *cli.Command) error {
		if cmd.IsSet("from") {
			return fromLocation(ctx, cmd)
		}
		for _, name := range append(requireFrom, "lineage") {
			if cmdline.HasFlag(cmd, name) {
				return program.Usage(cmd, "--%s requires --from LOCATION", name)
			}
		}
		return withoutFrom(ctx, cmd)
	}
}

// backupLocation is a cluster's --snapshot-location, which a command reads directly.
type backupLocation struct {
	cmd     *cli.Command
	name    string // as on the command line
	storage backup.Storage
	catalog replay.Catalog
	listed  time.Time
	lineage *replay.Lineage // set by read
}

// openLocation opens and lists a location. The caller must close its storage.
func openLocation(ctx context.Context, cmd *cli.Command, name string) (_ *backupLocation, err error) {
	if err := cmdline.RejectFlags(cmd, "endpoints", "timeout"); err != nil {
		return nil, err
	}
	if _, err := bucket.ParseLocation(name); err != nil {
		return nil, program.Usage(cmd, "%v", err)
	}
	defer showActivity(ctx, cmd, "Listing the backup")()
	l := &backupLocation{cmd: cmd, name: name}
	keys, err := snapshotKeys(cmd)
	if err != nil {
		return nil, l.explain(err)
	}
	storage, err := bucket.OpenLocation(ctx, name, "", bucket.Environment)
	if err != nil {
		return nil, l.explain(snapshotfile.StripPath(err))
	}
	l.storage = replay.WithKeys(storage, func() (replay.Keys, error) { return keys, nil })
	if l.catalog, err = replay.List(ctx, l.storage); err != nil {
		return nil, l.explain(errors.Join(err, l.storage.Close()))
	}
	l.listed = time.Now()
	return l, nil
}

// age returns the age of the selected lineage's end.
func (l *backupLocation) age() time.Duration { return l.listed.Sub(l.lineage.End().Time) }

// describe returns the ranges and gaps of all lineages.
func (l *backupLocation) describe() (text string) {
	for _, lineage := range l.catalog {
		text += describeRanges(lineage.Name, lineage.Ranges(), lineage.End())
	}
	return text
}

// commandLine starts a command that reads the same lineage.
func (l *backupLocation) commandLine(name string) *commandLine {
	line := &commandLine{cmd: l.cmd, words: []string{"holdfast " + name + fileFlag(l.cmd, keyFileFlagName)}}
	line.add("from", l.name)
	if len(l.catalog) > 1 {
		line.add("lineage", l.lineage.Name)
	}
	return line
}

// read selects the lineage, and calls do with its reader. It shows the progress, and reports the files that
// were skipped.
func (l *backupLocation) read(ctx context.Context, do func(*replay.Reader) error) (err error) {
	if l.lineage, err = l.catalog.Select(l.cmd.String("lineage")); err != nil {
		return l.explain(err)
	}
	limitReplayMemory()
	var skipped []error
	progress, stopProgress := showReplay(ctx, l.cmd, describeReplaying)
	err = do(&replay.Reader{
		Storage:  l.storage,
		Lineage:  l.lineage,
		Progress: progress,
		Skipped:  func(err error) { skipped = append(skipped, err) },
	})
	stopProgress()
	err = cmp.Or(intactBlocker(err, skipped), err)
	skipped = slices.DeleteFunc(skipped, func(cause error) bool { return errors.Is(err, cause) })
	for _, line := range describeFileErrors(skipped, 1 /* maxKeyErrors */) {
		cmdline.Warn(l.cmd, "skipped %s", line)
	}
	if err != nil {
		return l.explain(err)
	}
	return nil
}

// intactBlocker returns the error of a skipped file that may be intact, and that could have let a failed replay continue. The
// nearest points in err would then give up writes that can be recovered. It returns nil if there is no such file.
func intactBlocker(err error, skipped []error) error {
	failure, ok := errors.AsType[*replay.UnrecoverableError](err)
	if !ok {
		return nil
	}
	for _, cause := range skipped {
		file, ok := errors.AsType[*replay.FileError](cause)
		if !ok || !mayBeIntact(file) {
			continue
		}
		s, isSnapshot := replay.ParseSnapshot(file.Name)
		if passed := isSnapshot && failure.Before != nil && s.Index <= failure.Before.Index; !passed {
			return cause
		}
	}
	return nil
}

// limitReplayMemory collects garbage as a member does, so that a replay fits on a member's machine.
func limitReplayMemory() {
	debug.SetMemoryLimit(int64(limits.For(limits.ReadMachine(".")).Heap))
	memory.PaceCollector()
}

func describeReplaying(p replay.Progress) string {
	if p.At.Index <= p.Base.Index {
		return fmt.Sprintf("Loading the snapshot of %v", p.At)
	}
	return fmt.Sprintf("Replaying the log: %d%%, at %v", 100*(p.At.Index-p.Base.Index)/(p.End-p.Base.Index), p.At)
}

// showReplay shows the progress that is passed to update: on a terminal's status line, or else in occasional messages.
func showReplay(ctx context.Context, cmd *cli.Command, describe func(replay.Progress) string) (update func(replay.Progress), stop func()) {
	var line atomic.Value
	line.Store("")
	stop = showStatusLine(ctx, cmd, func(context.Context) string { return line.Load().(string) })
	hasStatusLine := isTerminal(unescaped(cmd.Root().ErrWriter))
	var logged time.Time
	return func(p replay.Progress) {
		text := describe(p)
		line.Store(text)
		if !hasStatusLine && time.Since(logged) >= loggedProgressInterval {
			logged = time.Now()
			cmdline.Note(cmd, "%s", text)
		}
	}, stop
}

// explain adds advice and an exit code to an error of the storage or of package replay.
func (l *backupLocation) explain(err error) error {
	var (
		unrecoverable *replay.UnrecoverableError
		ambiguous     *replay.AmbiguousTimeError
	)
	code := program.ExitFailed
	if errors.Is(err, replay.ErrEmpty) {
		code = exitNotFound
	}
	advice := fileAdvice(l.name, "check that the location is a readable directory")
	switch {
	case errors.Is(err, context.Canceled):
		advice = "nothing was saved"
	case len(l.catalog) == 0 && strings.HasSuffix(l.name, replay.SnapshotSuffix):
		advice = `specify the location that holds the snapshot; "holdfast snapshot restore" and "holdfast import" accept the file itself`
	case len(l.catalog) == 0 && errors.Is(err, replay.ErrEmpty):
		advice = "specify the cluster's --snapshot-location, or a copy of it"
	case errors.Is(err, replay.ErrEmpty) || errors.Is(err, replay.ErrSeveralLineages):
		advice = "select one with --lineage:\n" + strings.TrimSpace(l.describe())
		return logs.KeepLines(codedError{error: commandError(program.CommandName(l.cmd), l.name, err, advice), code: code})
	case errors.Is(err, replay.ErrWrongKey):
		advice = keyAdvice(l.cmd, err, advice) + `; if the keys are correct, "holdfast snapshot inspect --from" shows what can be recovered`
	case mayBeIntact(err) || errors.As(err, new(snapshotfile.KeyFileError)):
		advice = l.accessAdvice(err, advice)
	case errors.As(err, &unrecoverable):
		advice = l.nearestAdvice(unrecoverable)
		if unrecoverable.Cause == nil {
			code = exitNotFound
		}
	case errors.As(err, &ambiguous):
		advice = l.candidateAdvice(ambiguous.Candidates)
	case errors.Is(err, replay.ErrDiverged):
		advice = "to read the later changes, set --since to the revision of a later snapshot"
	}
	return codedError{error: commandError(program.CommandName(l.cmd), l.name, err, advice), code: code}
}

// mayBeIntact reports whether other credentials, keys or a newer binary may read a file that has failed.
func mayBeIntact(err error) bool {
	return replay.IsAccessError(err) || errors.Is(err, kernel.ErrNewerVersion)
}

// accessAdvice returns how to read files that may be intact, or fallback for any other error.
func (l *backupLocation) accessAdvice(err error, fallback string) string {
	switch {
	case errors.Is(err, fs.ErrPermission):
		return fileAdvice(l.name, "run the command as a user who can read the location and its files")
	case errors.Is(err, kernel.ErrNewerVersion):
		return adviceNewerBinary
	}
	return keyAdvice(l.cmd, err, fallback)
}

// nearestAdvice suggests the flags that select the nearest recoverable points. It prefers their times, because v2 writes do
// not change the revision.
func (l *backupLocation) nearestAdvice(failure *replay.UnrecoverableError) string {
	var values []string
	for _, p := range []*replay.Point{failure.Before, failure.After} {
		switch {
		case p == nil:
		case failure.Target.Revision != 0:
			values = append(values, fmt.Sprint(p.Revision))
		default:
			values = append(values, replay.FormatTime(p.Time))
		}
	}
	return l.suggest(values)
}

// candidateAdvice suggests the flags that select the points at an ambiguous time. A revision selects the last point that has
// it, so the log index replaces a revision that a later point shares.
func (l *backupLocation) candidateAdvice(candidates []replay.Point) string {
	known := append(slices.Clone(candidates), l.lineage.End())
	var values []string
	for _, p := range candidates {
		if slices.ContainsFunc(known, func(later replay.Point) bool { return later.Index > p.Index && later.Revision == p.Revision }) {
			values = append(values, fmt.Sprintf("%s%d", indexPrefix, p.Index))
		} else {
			values = append(values, fmt.Sprint(p.Revision))
		}
	}
	return l.suggest(values)
}

// suggest returns the advice to use one of several values of --at.
func (l *backupLocation) suggest(values []string) string {
	if len(values) == 0 {
		return "use another copy of the backup"
	}
	advice := "specify --at " + strings.Join(values, " or --at ")
	if len(l.catalog) > 1 {
		advice += " with --lineage " + l.lineage.Name
	}
	return advice
}
