package ctl

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"holdfast/httpd/inspect"
	"holdfast/internal/render"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/repair"

	"github.com/urfave/cli/v3"
)

const namespacePrefix = "/registry/namespaces/"

// namespaceKey matches the key of a Kubernetes namespace. The name cannot contain the wildcards of a pattern.
var namespaceKey = regexp.MustCompile(`^` + namespacePrefix + `([a-z0-9-]+)$`)

// namespaceHint returns the lines that explain how to undo a revision that deleted a Kubernetes namespace, or "" for any
// other revision. older holds the listed revisions that precede it, newest first.
//
// Kubernetes first sets the namespace's deletionTimestamp, then deletes its objects one by one, and deletes its key last.
// Undoing only the deletions brings back a terminating namespace, which the controllers delete again.
func namespaceHint(cmd *cli.Command, r inspect.Revision, older []inspect.Revision) string {
	if len(r.Changes) != 1 || r.Changes[0].Action != repair.Delete {
		return ""
	}
	key := r.Changes[0].Key
	match := namespaceKey.FindSubmatch(key)
	if match == nil {
		return ""
	}

	compacted := r.Changes[0].OldValueUnknown
	version := r.Changes[0].Version
	for _, earlier := range older {
		for _, change := range earlier.Changes {
			if !bytes.Equal(change.Key, key) || change.Action != repair.Update || change.Version != version {
				continue
			}
			version--
			compacted = compacted || change.OldValueUnknown
			if !compacted && strings.Contains(change.Diff, "\n+  deletionTimestamp: ") {
				// Unlike --to, a range spares a namespace that has been created with the same name since.
				undo := matchNamespace(newCommandLine(cmd, "revert"), string(match[1]))
				undo.add("revision", fmt.Sprintf("%d-%d", earlier.Revision, r.Revision))
				return fmt.Sprintf("  To restore the namespace, restart kube-controller-manager, and then run:\n    %v\n", undo)
			}
		}
	}
	if compacted {
		return "  The start of this deletion is compacted. To restore the namespace from the backup, add --from LOCATION.\n"
	}
	return fmt.Sprintf("  To restore the namespace, also undo the update that set its deletionTimestamp. See: %v\n",
		newCommandLine(cmd, "history").add("match", string(key)))
}

// matchNamespace adds the patterns that select a namespace and its objects.
func matchNamespace(line *commandLine, name string) *commandLine {
	return line.add("match", namespacePrefix+name).add("match", "/registry/**/"+name+"/*")
}

// deletionTimestamp matches that field of an object's metadata, in the readable form of Protobuf or JSON.
var deletionTimestamp = regexp.MustCompile(`\n  (deletionTimestamp|  "deletionTimestamp"): `)

// intactNamespaces maps the key of a namespace to the last revision at which it is known not to have been terminating. It is
// built from all events in a backup, so its hints do not depend on the selection.
type intactNamespaces map[string]int64

// add records the next event.
func (n intactNamespaces) add(e mvcc.Event) {
	if e.Prev == nil || !strings.HasPrefix(e.KV.Key, namespacePrefix) {
		return
	}
	// The last change to a namespace that is not terminating is the one that starts its deletion.
	before := render.Value(e.KV.Key, e.Prev.Value, false /* reveal */)
	switch {
	case deletionTimestamp.MatchString(before.Body):
	case before.Format == render.FormatEncrypted || before.Truncated:
		delete(n, e.KV.Key)
	default:
		n[e.KV.Key] = e.KV.Mod - 1
	}
}

// hint is like [namespaceHint] for the event that was added last.
func (n intactNamespaces) hint(from *backupLocation, e mvcc.Event) string {
	if !e.Deleted() {
		return ""
	}
	match := namespaceKey.FindStringSubmatch(e.KV.Key)
	intact, known := n[e.KV.Key]
	switch {
	case match == nil:
		return ""
	case known:
		return "  To restore the namespace, stop every kube-controller-manager, run these commands, and start them again:\n" +
			importLines(from, intact, matchNamespace(newCommandLine(from.cmd, "import"), match[1]))
	case hasStart(from.cmd):
		return fmt.Sprintf("  To restore the namespace, find the start of its deletion: %v\n", from.commandLine("history").add("match", e.KV.Key))
	}
	return "  The start of this deletion was not found. To restore the namespace from an earlier point, see docs/guides/diagnosis.md.\n"
}
