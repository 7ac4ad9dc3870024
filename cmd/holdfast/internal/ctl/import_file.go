package ctl

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/etcdfile"
	"holdfast/cmd/holdfast/internal/migrate"
	"holdfast/cmd/holdfast/internal/snapshotfile"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/inspect"
	"holdfast/internal/client"
	"holdfast/internal/stablejson"
	"holdfast/internal/subtree"
	"holdfast/internal/textfile"
	"holdfast/kernel"
	"holdfast/node/backup/archive"
	"holdfast/node/changes"

	"github.com/urfave/cli/v3"
)

const sourceAdvice = `nothing was changed; specify the URL of an etcd member, an etcd data directory, a snapshot, or the output of "holdfast export"`

// maxExportBytes limits an export, which is decoded in memory.
const maxExportBytes = 64 << 30

// sameCommandConfirmed describes the command that skips a prompt, where its arguments cannot be repeated.
const sameCommandConfirmed = "the same command with --yes"

// importFile implements "import" for the sources that are files.
func importFile(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	name := cmd.Args().First()
	state, file, err := readSource(ctx, cmd, name)
	if errors.Is(err, etcdfile.ErrIncompatible) {
		return commandError("import", name, err, "nothing was changed; "+etcdfile.IncompatibleAdvice)
	}
	if err != nil {
		return commandError("import", name, snapshotfile.StripPath(err), keyAdvice(cmd, err, sourceAdvice))
	}
	if state != nil && !selectsKeys(cmd) {
		return importWholeState(ctx, cmd, c, name, state)
	}
	if state != nil {
		file = subtree.Export(state.View(), cmd.String("prefix"))
	}
	return importKeys(ctx, cmd, c, name, file)
}

// readSource returns the state in a snapshot or an etcd data directory, or else the contents of an export.
func readSource(ctx context.Context, cmd *cli.Command, name string) (*kernel.State, *subtree.File, error) {
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		name = filepath.Join(name, "member", "snap", "db")
		if _, err := os.Stat(name); errors.Is(err, os.ErrNotExist) {
			return nil, nil, errors.New("not an etcd data directory: it lacks member/snap/db")
		}
		cmdline.Warn(cmd, "only v3 data is read from a data directory; to import v2 keys, start etcd and specify its URL")
	}
	input, err := newOpener(ctx, cmd).OpenArchive(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	defer input.Close()
	if etcdfile.IsDatabase(input) {
		contents, _, err := newOpener(ctx, cmd).ReadEtcd(input)
		if err != nil {
			return nil, nil, err
		}
		return contents.State, nil, nil
	}

	buffered := bufio.NewReader(input)
	if start, _ := buffered.Peek(len(snapshotfile.GzipMagic)); string(start) != snapshotfile.GzipMagic { // ReadFile reports a read error
		file, err := subtree.ReadFile(textfile.NewReader(buffered, maxExportBytes))
		return nil, file, explainExportError(err)
	}
	stopProgress := showActivity(ctx, cmd, "Reading the snapshot")
	defer stopProgress()
	state, _, err := archive.Load(buffered)
	return state, nil, err
}

// explainExportError describes an error of the JSON decoder in terms of the file. It returns other errors unchanged.
func explainExportError(err error) error {
	const damaged = "the file is damaged, or is neither a snapshot nor an export"
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fmt.Errorf("%s: %w", damaged, &stablejson.TypeError{Field: mismatch.Field, Value: mismatch.Value})
	}
	if _, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("%s: %w", damaged, err)
	}
	if errors.Is(err, io.EOF) {
		return errors.New(damaged + ": it is empty")
	}
	return err
}

// importWholeState replaces all keys of the cluster with those of a snapshot, and keeps their revisions.
func importWholeState(ctx context.Context, cmd *cli.Command, c *client.Client, name string, source *kernel.State) error {
	if err := checkWholeImport(cmd); err != nil {
		return err
	}
	v2, v3 := keySpaces(cmd)
	copied := migrate.CopyOf(source, v2, v3)
	if len(copied.Nodes)+len(copied.Keys) == 0 { // the import would only erase the cluster
		return commandError("import", name, codedError{error: errors.New("no keys found"), code: exitNotFound},
			"nothing was changed; check the source, and note that etcd's files have no v2 keys")
	}
	cmdline.Note(cmd, "Read %v.", copied)
	migration := &wholeImport{cmd: cmd, target: c, source: name}
	state, err := migration.prepare(ctx, copied)
	if err != nil {
		return err
	}
	if cmd.Bool("dry-run") {
		return migration.printDryRun(copied)
	}
	if err := migration.load(ctx, state); err != nil {
		return err
	}
	return printTextOrJSON(cmd, migration.result(copied), fmt.Sprintf("Imported %v.\n%s", copied, migration.replacement.summary()))
}

// checkWholeImport rejects the flags of an import of some keys, which suggest that the operator has left out --prefix.
func checkWholeImport(cmd *cli.Command) error {
	for _, name := range []string{"include-leased", "keys-only", "reveal"} {
		if cmd.IsSet(name) {
			return program.Usage(cmd, "--%s requires --prefix or --match; without them, the import replaces all keys", name)
		}
	}
	return nil
}

// selectsKeys reports whether an import has a flag that selects keys.
func selectsKeys(cmd *cli.Command) bool { return cmd.IsSet("prefix") || cmd.IsSet("match") }

// importResult is the JSON output of an import with ordinary writes.
type importResult struct {
	Imported     int      `json:"imported"`
	Skipped      int      `json:"skipped"`
	ConflictKeys [][]byte `json:"conflict_keys,omitempty"`
	// Undo lists the commands that undo the changes of v3 keys.
	Undo []string `json:"undo,omitempty"`
}

// importKeys writes the selected keys of file that differ from the cluster, with ordinary writes.
func importKeys(ctx context.Context, cmd *cli.Command, c *client.Client, source string, file *subtree.File) error {
	patterns, err := changes.ParsePatterns(cmd.StringSlice("match"))
	if err != nil {
		return err
	}
	file.Narrow(cmd.String("prefix"), patterns)
	file.Select(keySpaces(cmd))
	if len(file.V2)+len(file.V3) == 0 && selectsKeys(cmd) {
		return commandError("import", source, codedError{error: errors.New("no keys are selected"), code: exitNotFound},
			"nothing was changed; check the prefix or the pattern, including its leading slash")
	}
	stopProgress := showActivity(ctx, cmd, "Comparing the keys")
	plan, err := file.Compare(ctx, c, cmd.Bool("include-leased"), changes.Lister{KeysOnly: cmd.Bool("keys-only"), Reveal: cmd.Bool("reveal")})
	stopProgress()
	if err != nil {
		return suggestKeySpace(file, requestError("import", c, err))
	}
	if err := showPreview(cmd, "To import the keys, and keep all others", plan.Preview, plan.Preview); err != nil || cmd.Bool("dry-run") {
		return err
	}
	if plan.Preview.Len() == 0 {
		return printTextOrJSON(cmd, importResult{}, "Nothing was changed.\n")
	}
	if err := confirmRepair(ctx, cmd, sameCommandConfirmed); err != nil {
		return err
	}
	return suggestKeySpace(file, writePlan(ctx, cmd, c, source, string(file.Prefix), plan))
}

// suggestKeySpace adds advice to the error of an import that has keys of both APIs, and cannot access one of them. Omitting
// those keys is the operator's decision.
func suggestKeySpace(file *subtree.File, err error) error {
	switch {
	case errors.Is(err, subtree.ErrNoV2Access) && len(file.V3) > 0:
		return fmt.Errorf("%w; to import only the v3 keys, add --v3", err)
	case errors.Is(err, subtree.ErrNoV3Access) && len(file.V2) > 0:
		return fmt.Errorf("%w; to import only the v2 keys, add --v2", err)
	}
	return err
}

// writePlan executes the import of keys that start with prefix, and prints the result, even if it is incomplete.
func writePlan(ctx context.Context, cmd *cli.Command, c *client.Client, source, prefix string, plan *subtree.Plan) error {
	var progress atomic.Int64
	stopProgress := showStatusLine(ctx, cmd, func(context.Context) string {
		return fmt.Sprintf("%d of %d keys written", progress.Load(), plan.Preview.Len())
	})
	written, writeErr := plan.Write(ctx, c, func(written int) { progress.Store(int64(written)) })
	stopProgress()

	result := importResult{Imported: written.Written, Skipped: plan.Preview.Skipped.Len()}
	for _, key := range written.Conflicts {
		result.ConflictKeys = append(result.ConflictKeys, []byte(key))
	}
	text := fmt.Sprintf("Keys imported: %d.\n", result.Imported)
	if plan.Preview.Irreversible {
		written.Revisions = nil
	}
	for ranges := range slices.Chunk(revisionRanges(written.Revisions), inspect.MaxRevisionRanges) {
		undo := newCommandLine(cmd, "revert").keys(prefix, true).add("revision", strings.Join(ranges, ","))
		if plan.Rule.IncludeLeased {
			undo.enable("include-leased")
		}
		result.Undo = append(result.Undo, undo.String())
	}
	if len(result.Undo) > 0 {
		text += "To undo the changes of v3 keys: " + strings.Join(result.Undo, "; ") + "\n"
	}
	err := printTextOrJSON(cmd, result, text+describeConflicts(result.ConflictKeys))
	switch {
	case errors.Is(writeErr, subtree.ErrNotStarted):
		return commandError("import", source, writeErr, "fix the cause, and run the command again")
	case writeErr != nil:
		advice := "fix the cause, and run the command again to import the remaining keys"
		if plan.Rule.IncludeLeased && !cmd.Bool("include-leased") { // the cluster is no longer empty
			advice += ", with --include-leased"
		}
		return commandError("import", source, writeErr, advice)
	case len(written.Conflicts) > 0:
		return conflictError(cmd, len(written.Conflicts))
	}
	return err
}
