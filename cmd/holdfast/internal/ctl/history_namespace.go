package ctl

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"holdfast/httpd/inspect"
	"holdfast/kernel/repair"

	"github.com/urfave/cli/v3"
)

// namespaceKey matches the key of a Kubernetes namespace. The name cannot contain the wildcards of a pattern.
var namespaceKey = regexp.MustCompile(`^/registry/namespaces/([a-z0-9-]+)$`)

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
				undo := newCommandLine(cmd, "revert").add("match", string(key)).add("match", fmt.Sprintf("/registry/**/%s/*", match[1]))
				undo.add("revision", fmt.Sprintf("%d-%d", earlier.Revision, r.Revision))
				return fmt.Sprintf("  To restore the namespace, restart kube-controller-manager, and then run:\n    %v\n", undo)
			}
		}
	}
	if compacted {
		return "  The start of this deletion is compacted. To restore the namespace from a snapshot, see docs/guides/diagnosis.md.\n"
	}
	return fmt.Sprintf("  To restore the namespace, also undo the update that set its deletionTimestamp. See: %v\n",
		newCommandLine(cmd, "history").add("match", string(key)))
}
