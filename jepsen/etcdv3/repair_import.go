package etcdv3

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	httpclient "holdfast/internal/client"
	"holdfast/internal/subtree"
	"holdfast/node/backup/archive"
	"holdfast/node/changes"
)

// importSnapshot imports the selected keys of a snapshot, like "holdfast import".
func (w *worker) importSnapshot(r Repair, snapshot []byte) {
	state, _, err := archive.Load(bytes.NewReader(snapshot))
	if err != nil {
		panic(fmt.Errorf("load a snapshot that was saved successfully: %w", err))
	}
	var patterns changes.Patterns
	if r.Match != "" {
		patterns, _ = changes.ParsePatterns([]string{r.Match}) // the workload's patterns are valid
	}
	view := state.View()
	file := subtree.Export(view, r.Prefix)
	file.Select(false, true)
	file.Narrow(r.Prefix, patterns)
	r.To = view.V3.Keys.Revision()

	w.finishRepair(Import, r, func(ctx context.Context, c *httpclient.Client, o *Op) error {
		o.Repair.Compared = o.Call
		plan, err := file.Compare(ctx, c, r.IncludeLeased, changes.Lister{KeysOnly: true})
		if err != nil {
			return err
		}
		if plan.Preview.Obstacle != "" && !plan.Preview.SkipsAll { // the checker verifies that there was nothing to write
			return fmt.Errorf("%w: %s", errObstacle, plan.Preview.Obstacle)
		}
		o.Call = w.env.Now()
		o.Outcome = unknown
		o.Repair.IncludeLeased = plan.Rule.IncludeLeased // an empty cluster implies it
		if plan.Rule.IncludeLeased {
			o.Repair.TTLs = slices.Sorted(maps.Values(file.Leases))
		}
		result, err := plan.Write(ctx, c, func(int) {})
		o.Repair.Revisions = result.Revisions
		o.Repair.Conflicts = len(result.Conflicts)
		o.Repair.Skipped = plan.Preview.Skipped.Len()
		return err
	})
}
