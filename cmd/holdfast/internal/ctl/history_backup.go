package ctl

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/inspect"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/repair"
	"holdfast/node/backup/replay"
	"holdfast/node/changes"

	"github.com/urfave/cli/v3"
)

// backupHistory collects the output of "history --from". A replay yields the oldest change first, and the output begins with
// the newest.
type backupHistory struct {
	cmd    *cli.Command
	from   *backupLocation
	filter *inspect.Filter
	oneKey bool
	limit  int64
	// since precedes the selected changes. A time is replaced with a revision at the first change that is later.
	since replay.Target

	// recent holds the newest selected revisions, up to the limit. Formatting is slow, so they move to output only when
	// no later revision can displace them.
	recent []selectedRevision
	output *stackFile
	more   bool // a revision has been displaced

	read       replay.Range   // the part of the backup that has been passed
	gaps       []replay.Range // the bounds of each gap that may hide selected changes
	restores   []replay.Point
	namespaces intactNamespaces
}

// selectedRevision holds the selected events of one revision.
type selectedRevision struct {
	events []mvcc.Event
	// namespaceHint is set if the revision deleted a Kubernetes namespace.
	namespaceHint string
}

// historyFromBackup implements "holdfast history --from".
func historyFromBackup(ctx context.Context, cmd *cli.Command) error {
	h, err := newBackupHistory(cmd)
	if err != nil {
		return err
	}
	if h.from, err = openLocation(ctx, cmd, cmd.String("from")); err != nil {
		return err
	}
	defer h.from.storage.Close()
	if h.output, err = createStackFile(); err != nil {
		return temporaryFileError(err)
	}
	defer h.output.file.Close()

	start := h.since
	after, last := h.filter.Bounds()
	if start.Time.IsZero() {
		start.Revision = max(start.Revision, after)
	}
	var outputErr error
	readErr := h.from.read(ctx, func(r *replay.Reader) error {
		return r.Changes(ctx, start, func(step replay.Step) bool {
			h.add(step)
			if h.limit == math.MaxInt64 {
				outputErr = h.flush()
			}
			return outputErr == nil && step.To.Revision < last
		})
	})
	if err := cmp.Or(outputErr, h.flush()); err != nil {
		return temporaryFileError(err)
	}
	if readErr != nil && h.output.size == 0 { // otherwise, the verified changes are still useful
		return readErr
	}
	err = h.print()
	for _, warning := range h.warnings(start) {
		cmdline.Warn(cmd, "%s", warning)
	}
	return errors.Join(readErr, err)
}

// newBackupHistory parses the selection on the command line.
func newBackupHistory(cmd *cli.Command) (*backupHistory, error) {
	query, limit, err := historyQuery(cmd)
	if err != nil {
		return nil, err
	}
	query.Del("since")
	h := &backupHistory{cmd: cmd, oneKey: query.Has("key"), limit: limit, namespaces: intactNamespaces{}}
	if h.filter, err = inspect.ParseFilter(query); err != nil {
		return nil, program.Usage(cmd, "%v", err)
	}
	h.since, err = targetFlag(cmd, "since")
	return h, err
}

// add records the next step of the replay.
func (h *backupHistory) add(step replay.Step) {
	h.read = replay.Range{First: cmp.Or(h.read.First, step.From), Last: step.To}
	if step.Gap {
		clear(h.namespaces)
	}
	if n := len(h.gaps); step.Gap && n > 0 && h.gaps[n-1].Last == step.From {
		h.gaps[n-1].Last = step.To
	} else if step.Gap && h.follows(step.To) {
		h.gaps = append(h.gaps, replay.Range{First: step.From, Last: step.To, AwaitsLog: step.AwaitsLog})
	}
	for _, p := range step.Restores {
		if h.follows(p) {
			h.restores = append(h.restores, p)
		}
	}

	for _, e := range step.Events {
		h.namespaces.add(e)
		if !h.since.Time.IsZero() && e.KV.Stamp.UnixMilli > h.since.Time.UnixMilli() {
			h.since = replay.Target{Revision: e.KV.Mod - 1}
		}
		if h.since.Time.IsZero() && e.KV.Mod > h.since.Revision && h.filter.Selects(e) {
			h.keep(e)
		}
		if e.Deleted() {
			delete(h.namespaces, e.KV.Key)
		}
	}
}

// follows reports whether a point is later than the start of the selection.
func (h *backupHistory) follows(p replay.Point) bool {
	after, _ := h.filter.Bounds()
	return p.Revision > max(after, h.since.Revision) && p.Time.After(h.since.Time)
}

// keep adds a selected event to h.recent.
func (h *backupHistory) keep(e mvcc.Event) {
	if n := len(h.recent); n > 0 && h.recent[n-1].events[0].KV.Mod == e.KV.Mod {
		h.recent[n-1] = selectedRevision{events: append(h.recent[n-1].events, e)}
		return
	}
	h.recent = append(h.recent, selectedRevision{events: []mvcc.Event{e}, namespaceHint: h.namespaces.hint(h.from, e)})
	if int64(len(h.recent)) > h.limit {
		h.recent[0] = selectedRevision{}
		h.recent = h.recent[1:]
		h.more = true
	}
}

// flush formats the revisions in h.recent, and moves them to h.output.
func (h *backupHistory) flush() (err error) {
	isJSON := outputFormat(h.cmd) == cmdline.FormatJSON
	for _, selected := range h.recent {
		r := h.filter.Describe(selected.events)
		var record []byte
		if !isJSON {
			record = []byte(describeRevision(r, h.oneKey) + h.deletionHint(r) + selected.namespaceHint + "\n")
		} else if record, err = json.Marshal(r); err != nil {
			return err
		}
		if err := h.output.push(record); err != nil {
			return err
		}
	}
	h.recent = nil
	return nil
}

// deletionHint returns the lines that explain how to restore the keys of a bulk deletion, or "" for any other revision.
func (h *backupHistory) deletionHint(r inspect.Revision) string {
	if !isBulkDeletion(r) {
		return ""
	}
	// An import cannot select changes, so it is exact only if each key has its own pattern.
	load := newCommandLine(h.cmd, "import")
	isExact := r.Len() <= changesPerRevision && r.Len() == len(r.Changes)
	for _, change := range r.Changes {
		if key := string(change.Key); change.Action == repair.Delete {
			isExact = isExact && matchesOnlyItself(key)
			load.add("match", key)
		}
	}
	if isExact {
		return "  To restore the deleted keys, which overwrites any that were created again, run:\n" + importLines(h.from, r.Revision-1, load)
	}

	load = newCommandLine(h.cmd, "import").copy("match")
	prefix, _, _ := strings.Cut(string(r.Prefix), "\x00")
	if strings.Trim(prefix, "/") != "" {
		load.add("prefix", prefix)
	} else if !h.cmd.IsSet("match") { // never suggest rolling back the whole store
		return "  To restore the deleted keys, select them with one or more patterns:\n" +
			importLines(h.from, r.Revision-1, load.add("match", "PATTERN"))
	}
	return fmt.Sprintf("  To restore the keys under %q, which also undoes their later changes, run:\n%s",
		prefix, importLines(h.from, r.Revision-1, load))
}

// matchesOnlyItself reports whether --match can select exactly one key.
func matchesOnlyItself(key string) bool {
	_, err := changes.ParsePatterns([]string{key})
	return err == nil && !strings.ContainsAny(key, "*\x00") && key == strings.TrimSpace(key)
}

// importLines returns the commands that rebuild a revision, and import the keys that load selects.
func importLines(from *backupLocation, revision int64, load *commandLine) string {
	file := fmt.Sprintf("revision-%d.snap", revision)
	return fmt.Sprintf("    %v %s\n    %v %[2]s\n", from.commandLine("snapshot save").add("at", revision), file, load.enable("v3"))
}

// print writes the command's output.
func (h *backupHistory) print() error {
	w := rawOutput(h.cmd.Root().Writer)
	if outputFormat(h.cmd) != cmdline.FormatJSON {
		if err := h.output.writeTo(w, ""); err != nil {
			return err
		}
		return write(w, fmt.Appendf(nil, "%sSearched the v3 changes in the backup of lineage %s after %v, up to %v.\n%s\n",
			describeOmitted(h.output.size == 0, h.oneKey, h.more), h.from.lineage.Name, h.read.First, h.read.Last, describeAge(h.from.age())))
	}

	cmdline.Note(h.cmd, "%s", describeAge(h.from.age())) // the document has the same fields as a cluster's
	after, _ := h.filter.Bounds()
	document, err := json.Marshal(inspect.History{
		Revisions: []inspect.Revision{},
		More:      h.more,
		Compacted: h.from.lineage.Snapshots[0].Revision,
		Since:     max(after, h.since.Revision),
	})
	if err != nil {
		return err
	}
	endOfRevisions := bytes.IndexByte(document, ']')
	if err := write(w, document[:endOfRevisions]); err != nil {
		return err
	}
	if err := h.output.writeTo(w, ","); err != nil {
		return err
	}
	return printRaw(w, document[endOfRevisions:])
}

// warnings explains which of the changes after start may be missing from the output.
func (h *backupHistory) warnings(start replay.Target) (warnings []string) {
	add := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }
	first := h.read.First
	beginsLater := first.Time.After(start.Time)
	if start.Time.IsZero() {
		beginsLater = first.Revision > start.Revision
	}
	if beginsLater && first.Revision > 1 && hasStart(h.cmd) {
		add("the backup begins at %v; the changes up to that point are not listed", first)
	}
	for _, gap := range h.gaps {
		problem := "has a gap"
		if gap.AwaitsLog {
			problem = "has not been uploaded"
		}
		add("the log %s after %v, up to %v; those changes are not listed", problem, gap.First, gap.Last)
	}
	for _, p := range h.restores {
		add("a restore replaced the whole store at %v; its changes are not listed", p)
	}
	end := h.from.lineage.End()
	if _, last := h.filter.Bounds(); !h.follows(end) || h.cmd.IsSet("revision") && last > end.Revision {
		add("the backup ends at %v; later changes are not listed", end)
	}
	return warnings
}
