package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/inspect"
	"holdfast/internal/client"
	"holdfast/internal/render"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node/backup/archive"
	"holdfast/node/backup/replay"
	"holdfast/node/health"

	"github.com/dustin/go-humanize/english"
	"github.com/urfave/cli/v3"
)

// leaseWarning applies to a store that is in use, if it or its replacement has leases or TTLs.
const leaseWarning = "keys with a lease or a TTL are replaced too, and leases that have ended can return, so a lock or a leader " +
	`key can move while its holder is running; stop those clients first, or use "holdfast import FILE --prefix PREFIX" or ` +
	`"holdfast revert", which leave such keys alone`

// noSaveFlag returns the flag that [replacement.saveCurrent] reads.
func noSaveFlag() cli.Flag {
	return &cli.BoolFlag{Name: "no-save", Usage: "replace the entire store without saving a snapshot of it first", Local: true}
}

// skipDiskCheckFlag returns the flag that [checkDiskSpace] reads.
func skipDiskCheckFlag() cli.Flag {
	return &cli.BoolFlag{Name: "skip-disk-check", Usage: "replace the entire store even if full disks may cause a loss of quorum", Local: true}
}

// checkDiskSpace returns a warning if members report a nearly full disk, because a restore passes through every member's log.
// It returns an error instead if the other running voters are not a majority. Unknown disk space is never an error.
func checkDiskSpace(ctx context.Context, cmd *cli.Command, c *client.Client) (warnings []string, _ error) {
	cluster, err := decodeResponse[clusterStatus](c.Get(ctx, statusPath, nil))
	if err != nil {
		return []string{fmt.Sprintf("cannot check the members' disk space: %v", err)}, nil
	}
	var names []string
	var voters, endangered, safe int
	for _, m := range cluster.Members {
		if m.DiskNearlyFull {
			names = append(names, printableKey(m.Name))
		}
		if !m.Voter {
			continue
		}
		voters++
		if m.DiskNearlyFull {
			endangered++
		} else if m.State != string(health.MemberFailed) {
			safe++
		}
	}
	if len(names) == 0 {
		return nil, nil
	}
	problem := fmt.Sprintf("the disk is nearly full on %s, and a member exits if the restored data fills its disk", english.WordSeries(names, "and"))
	if endangered == 0 || safe > voters/2 || cmd.Bool("skip-disk-check") {
		return []string{problem}, nil
	}
	return nil, commandError(program.CommandName(cmd), strings.Join(c.Endpoints(), ","), errors.New(problem+", so the cluster could lose its quorum"),
		`nothing was changed; free some disk space (see "holdfast status"), or use --skip-disk-check`)
}

// replacement replaces the whole store of a running cluster, for "snapshot restore" and "import".
type replacement struct {
	cmd    *cli.Command
	client *client.Client
	// current belongs to the cluster, and incoming to the archive that replaces its store. current is zero if it is unknown.
	current, incoming kernel.Credentials
	// inUse reports whether the cluster has data that would be lost.
	inUse bool

	// saved is the absolute path or the URL of the replaced data, and undo is the command that restores it. Both are
	// empty unless saveCurrent has saved a snapshot.
	saved, undo string
}

// effects returns the changes to the cluster's settings, if they are known.
func (r *replacement) effects() []string {
	if r.current.Access == nil {
		return nil
	}
	return r.current.RestoreEffects(r.incoming)
}

// describeEffects returns the changes to the cluster's settings as a list under a heading, or "" if there are none.
func (r *replacement) describeEffects(heading string) string {
	effects := r.effects()
	if len(effects) == 0 {
		return ""
	}
	return heading + "\n  " + strings.Join(effects, "\n  ") + "\n"
}

// announce prints the changes to the cluster's settings before they happen.
func (r *replacement) announce() {
	if text := r.describeEffects("Expected effects on authentication and secrets:"); text != "" {
		cmdline.Note(r.cmd, "%s", text)
	}
}

// summary returns the changes to the cluster's settings for the final output.
func (r *replacement) summary() string {
	return r.describeEffects("Effects on authentication and secrets:")
}

// saveCurrent saves the data that is about to be replaced, and prints how to get it back. It must precede the upload, so
// that the advice is available even if the command is interrupted.
func (r *replacement) saveCurrent(ctx context.Context) error {
	if !r.inUse || r.cmd.Bool("no-save") {
		return nil
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := withExplicitTimeout(ctx, r.cmd)
	defer cancel()

	// A copy in the snapshot location is enough only if the undo command can read it from this machine.
	remote := r.saveToLocation(ctx)
	r.saved = remote
	where := "here"
	if remote == "" || !r.canRead(ctx, remote) {
		local, err := r.saveLocally(ctx)
		switch {
		case err == nil:
			r.saved = local
			cmdline.Note(r.cmd, "Saved the current data to %s on this machine.", printableKey(local))
		case remote != "" && ctx.Err() == nil:
			cmdline.Warn(r.cmd, "cannot save a second copy on this machine: %v", err)
			where = "where that snapshot is readable"
		default:
			return commandError(program.CommandName(r.cmd), "save the current data", err,
				"nothing was changed; try again in a writable directory with enough disk space, or use --no-save to proceed without a copy")
		}
	}

	var advice string
	r.undo, advice = r.undoCommand()
	cmdline.Note(r.cmd, "To get it back, run this command %s%s:\n  %s", where, advice, r.undo)
	before := r.current.Access
	if after := before.Restore(r.incoming.Access); after != before && after.Restore(before) == after {
		cmdline.Note(r.cmd, `That keeps the users and roles that are added now; check them with "holdfast user list".`)
	}
	return nil
}

// saveToLocation saves the store to a member's snapshot location. It returns the file, or "" if none was saved.
func (r *replacement) saveToLocation(ctx context.Context) string {
	stopProgress := showActivity(ctx, r.cmd, "Saving the current data")
	saved, err := decodeResponse[inspect.Snapshot](
		r.client.WriteLong(ctx, http.MethodPost, "/v1/scheduled-snapshots", url.Values{"before_restore": {"true"}}))
	stopProgress()
	if err != nil {
		if hasLocation := client.StatusOf(err) != http.StatusConflict; hasLocation {
			cmdline.Warn(r.cmd, "cannot save the current data to the snapshot location: %v", err)
		}
		return ""
	}
	cmdline.Note(r.cmd, "Saved the current data to %s%s.", printableKey(saved.File), onMember(saved))
	return saved.File
}

// canRead reports whether this process can read an intact scheduled snapshot from a path or a URL.
func (r *replacement) canRead(ctx context.Context, name string) bool {
	stopProgress := showActivity(ctx, r.cmd, "Checking the saved data")
	defer stopProgress()
	file, err := newOpener(ctx, r.cmd).OpenVerified(ctx, name)
	if errors.As(err, new(replay.KeyError)) {
		cmdline.Warn(r.cmd, "saving an unencrypted copy too, because that snapshot cannot be read: %v; see --%s", err, keyFileFlagName)
	}
	return err == nil && file.Close() == nil
}

// saveLocally saves the store to a new file in the working directory, and returns its absolute path.
func (r *replacement) saveLocally(ctx context.Context) (string, error) {
	stopProgress := showActivity(ctx, r.cmd, "Downloading the current data")
	defer stopProgress()
	name, err := filepath.Abs(string(replay.BeforeRestore) + "-" + time.Now().UTC().Format(replay.TimeLayout) + replay.SnapshotSuffix)
	if err != nil {
		return "", err
	}
	file, err := createAtomicFile(name)
	if err != nil {
		return "", fmt.Errorf("create %s: %w", name, err)
	}
	defer file.discard()
	if _, err := inspectCluster(ctx, r.client, file); err != nil {
		return "", err
	}
	return name, file.commit()
}

// inspectCluster downloads and verifies a snapshot, copies it to w, and returns a summary of its contents.
func inspectCluster(ctx context.Context, c *client.Client, w io.Writer) (*kernel.SnapshotInfo, error) {
	snapshot, err := c.Snapshot(ctx, false /* stale */)
	if err != nil {
		return nil, err
	}
	_, info, err := archive.Verify(io.TeeReader(snapshot, w))
	return info, errors.Join(err, snapshot.Close())
}

// undoCommand returns the command line that restores r.saved after the replacement, and advice about the credentials
// that it needs. It includes no password or token.
func (r *replacement) undoCommand() (command, advice string) {
	before := r.current.Access
	after := before.Restore(r.incoming.Access)
	base := "holdfast --endpoints " + render.ShellWord(strings.Join(r.client.Endpoints(), ",")) + tlsFlags(r.cmd)
	restore := " snapshot restore" + fileFlag(r.cmd, keyFileFlagName) + " " + render.ShellWord(r.saved)
	if !after.Enabled {
		return base + restore, ""
	}

	login, advice := r.loginFlags(before, after)
	if !before.Enabled { // a restore never disables authentication, which must protect the data until it is replaced
		return base + login + restore + " && " + base + login + " auth disable", advice
	}
	return base + login + restore, advice
}

// loginFlags returns the flags that authenticate an administrator once after has replaced before, and advice about the
// password or token.
func (r *replacement) loginFlags(before, after *access.Access) (flags, advice string) {
	name, _, _ := strings.Cut(r.cmd.String("username"), ":")
	if cmdline.HasFlag(r.cmd, "token") {
		name = "" // the flag overrides a user in the environment
	}
	unchanged := before.Enabled && reflect.DeepEqual(before.Users, after.Users) && slices.Equal(before.Tokens, after.Tokens)
	if name == "" && unchanged { // the same token or certificate still works
		if cmdline.HasFlag(r.cmd, "token") {
			return "", ", with your token in HOLDFAST_TOKEN"
		}
		return "", ""
	}

	user := after.User(name)
	if user == nil || !slices.Contains(user.AllRoles(), access.RootName) {
		user = after.User(access.RootName) // exists, because authentication is enabled
	}
	if user.Password == "" {
		return "", fmt.Sprintf(", with a client certificate for user %q", user.Name)
	}
	flags = " --username " + render.ShellWord(user.Name)
	if old := before.User(user.Name); user.Name == name && old != nil && old.Password == user.Password {
		return flags + fileFlag(r.cmd, "password-file"), ""
	}
	return flags, fmt.Sprintf(", with the password that user %q has after this restore", user.Name)
}

// upload restores the archive in file, and shows the progress on a terminal.
func (r *replacement) upload(ctx context.Context, file *os.File) error {
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	var sent atomic.Int64
	stopProgress := showStatusLine(ctx, r.cmd, func(context.Context) string {
		if n := sent.Load(); n < size {
			return fmt.Sprintf("%3d %% of %d MiB sent", 100*n/size, size>>20)
		}
		return "Upload complete; waiting for the members to apply the snapshot..."
	})
	err = r.client.Restore(ctx, file, size, sent.Store)
	stopProgress()
	if _, unknown := errors.AsType[*client.UnknownOutcomeError](err); unknown && r.saved != "" {
		cmdline.Warn(r.cmd, "keep %s: if you run the command again, the snapshot that it saves may no longer have the original data",
			printableKey(r.saved))
	}
	return err
}
