package ctl

import (
	"testing"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/httpd/inspect"
	"holdfast/kernel/repair"
	"holdfast/node/changes"

	"github.com/stretchr/testify/assert"
	"github.com/urfave/cli/v3"
)

func TestNamespaceHint(t *testing.T) {
	const (
		key     = "/registry/namespaces/shop"
		marked  = "@@ -1 +1,2 @@\n metadata:\n+  deletionTimestamp: 2026-03-01T14:06:12Z\n"
		revert  = "holdfast revert --match /registry/namespaces/shop --match '/registry/**/shop/*' --revision 20-30\n"
		history = "holdfast history --match /registry/namespaces/shop\n"
	)
	cmd := new(cli.Command)
	cmdline.Scan(cmd, []string{"holdfast"})
	at := func(revision int64, key string, change changes.Change) inspect.Revision {
		change.Key = []byte(key)
		return inspect.Revision{Revision: revision, List: changes.List{Changes: []changes.Change{change}}}
	}
	deletion := at(30, key, changes.Change{Action: repair.Delete, Version: 3})
	status := at(29, key, changes.Change{Action: repair.Update, Version: 3})
	start := changes.Change{Action: repair.Update, Version: 2, Diff: marked}
	compacted := changes.Change{Action: repair.Update, Version: 2, Diff: marked, OldValueUnknown: true}
	creation := at(10, key, changes.Change{Action: repair.Create, Version: 1})

	for name, tt := range map[string]struct {
		older []inspect.Revision
		want  string
	}{
		"whole deletion":     {older: []inspect.Revision{status, at(25, key+"2", start), at(20, key, start), creation}, want: revert},
		"only deletions":     {want: history},
		"earlier namespace":  {older: []inspect.Revision{at(5, key, start)}, want: history},
		"start is compacted": {older: []inspect.Revision{status, at(20, key, compacted)}, want: "from the backup"},
	} {
		assert.Contains(t, namespaceHint(cmd, deletion, tt.older), tt.want, name)
	}
	assert.Empty(t, namespaceHint(cmd, status, nil))
	assert.Empty(t, namespaceHint(cmd, at(30, "/registry/namespaces/*", changes.Change{Action: repair.Delete}), nil))
}
