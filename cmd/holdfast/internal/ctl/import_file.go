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
	"strings"
	"sync/atomic"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/etcdfile"
	"holdfast/cmd/holdfast/internal/migrate"
	"holdfast/internal/client"
	"holdfast/kernel"
	"holdfast/node/archive"

	"github.com/urfave/cli/v3"
)

const sourceAdvice = `nothing was changed; specify the URL of an etcd member, an etcd data directory, a snapshot, or the output of "holdfast export"`

// importFile implements "import" for the sources that are files.
func importFile(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	name := cmd.Args().First()
	state, file, err := readSource(ctx, cmd, name)
	if err != nil {
		return commandError("import", name, stripPath(err), sourceAdvice)
	}
	if state != nil && !cmd.IsSet("prefix") {
		return importWholeState(ctx, cmd, c, name, state)
	}
	if state != nil {
		file = migrate.Export(state.View(), cmd.String("prefix"))
	} else if cmd.IsSet("prefix") {
		file.Narrow(cmd.String("prefix"))
	}
	return importKeys(ctx, cmd, c, name, file)
}

// readSource returns the state in a snapshot or an etcd data directory, or else the contents of an export.
func readSource(ctx context.Context, cmd *cli.Command, name string) (*kernel.State, *migrate.File, error) {
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		name = filepath.Join(name, "member", "snap", "db")
		if _, err := os.Stat(name); errors.Is(err, os.ErrNotExist) {
			return nil, nil, errors.New("not an etcd data directory: it lacks member/snap/db")
		}
		cmdline.Warn(cmd, "only v3 data is read from a data directory; to import v2 keys, start etcd and specify its URL")
	}
	input, err := openArchive(ctx, cmd, name)
	if err != nil {
		return nil, nil, err
	}
	defer input.Close()
	if etcdfile.IsDatabase(input) {
		contents, _, err := readEtcdFile(ctx, cmd, input)
		if err != nil {
			return nil, nil, err
		}
		return contents.State, nil, nil
	}

	const gzipMagic = "\x1f\x8b"
	buffered := bufio.NewReader(input)
	if start, _ := buffered.Peek(len(gzipMagic)); string(start) != gzipMagic { // ReadFile reports a read error
		file, err := migrate.ReadFile(buffered)
		if _, notJSON := errors.AsType[*json.SyntaxError](err); notJSON || errors.Is(err, io.EOF) {
			err = fmt.Errorf("the file is damaged, or is neither a snapshot nor an export: %w", err)
		}
		return nil, file, err
	}
	stopProgress := showActivity(ctx, cmd, "Reading the snapshot")
	defer stopProgress()
	state, _, err := archive.Load(buffered)
	return state, nil, err
}

// importWholeState replaces all keys of the cluster with those of a snapshot, and keeps their revisions.
func importWholeState(ctx context.Context, cmd *cli.Command, c *client.Client, name string, source *kernel.State) error {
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

// importKeys writes the keys of file that differ from the cluster, with ordinary writes.
func importKeys(ctx context.Context, cmd *cli.Command, c *client.Client, source string, file *migrate.File) error {
	file.Select(keySpaces(cmd))
	if len(file.V2)+len(file.V3) == 0 && cmd.IsSet("prefix") {
		err := fmt.Errorf("no keys found under the prefix %q", cmd.String("prefix"))
		return commandError("import", source, codedError{error: err, code: exitNotFound},
			"nothing was changed; check the prefix, including its leading slash")
	}
	writes, err := confirmWrites(ctx, cmd, c, file)
	if err != nil {
		return err
	}
	dir, err := file.ExpiringDirectory(ctx, c)
	if err != nil {
		return requestError("import", c, err)
	}
	if dir != "" {
		err := fmt.Errorf("the imported keys would expire with the existing directory %.200q", dir)
		return commandError("import", source, codedError{error: err, code: exitCondition},
			`nothing was changed; remove its TTL with "holdfast --api 2 updatedir --ttl 0", or remove the directory`)
	}

	var written atomic.Int64
	stopProgress := showStatusLine(ctx, cmd, func(context.Context) string {
		return fmt.Sprintf("%d of %d keys written", written.Load(), len(writes.V2)+len(writes.V3))
	})
	err = writes.Write(ctx, c, &written)
	stopProgress()
	if errors.Is(err, migrate.ErrConflict) {
		return commandError("import", source, codedError{error: err, code: exitCondition},
			"all other keys were written; run the command again to overwrite these too")
	}
	if err != nil {
		return commandError("import", source, err,
			"the preceding keys were written; fix the cause, and run the command again with --yes")
	}
	return write(cmd.Root().Writer, fmt.Appendf(nil, "Imported %v.\n", writes))
}

// confirmWrites shows what importing file would change, and returns the part that must be written. Without a terminal,
// only overwriting a key requires --yes.
func confirmWrites(ctx context.Context, cmd *cli.Command, c *client.Client, file *migrate.File) (*migrate.File, error) {
	plan, err := file.Compare(ctx, c)
	if err != nil && exitCode(err) == exitDenied && cmd.Bool("yes") {
		return file, nil // the user may have only the permission to write
	}
	if err != nil {
		return nil, requestError("import", c, err)
	}
	cmdline.Note(cmd, "%v", plan)
	if len(plan.Changed) > 0 || (len(plan.Created) > 0 && isInteractive(cmd)) {
		err = confirmImport(ctx, cmd, fmt.Sprintf("create %d and overwrite %d keys at %s",
			len(plan.Created), len(plan.Changed), strings.Join(c.Endpoints(), ",")))
	}
	return plan.Writes, err
}
