package mutant

import "holdfast/sim/patch"

// work lists mutants that are exposed only when long operations consume virtual time.
var work = []Mutant{
	{
		ID:    "M69",
		Fault: "a view shares its pages with the live state, so a long listing includes changes made after it started",
		Known: "synthetic: copy-on-write",
		Edits: []patch.Edit{{
			File: "kernel/view.go",
			Old:  "		tree: s.tree.copy(), Index: s.index, AppliedIndex",
			New:  "		tree: s.tree, Index: s.index, AppliedIndex",
		}},
	},
	{
		ID:    "M70",
		Fault: "the headers of a listing report the index at the end of encoding instead of the index of the listed state",
		Known: "synthetic: headers that do not match the body",
		Edits: []patch.Edit{{
			File: "httpd/etcdv2/keys.go",
			Old:  "	w.list(n, limit)\n",
			New: `	w.list(n, limit)
	if later, err := r.Member.Get(context.Background(), node.Embedder(), node.Query{Path: "/"}, false); err == nil {
		setIndices(&ctx.Response.Header, later.View.Index, later.View.AppliedIndex, later.View.Term)
	}
`,
		}},
	},
}
