package mutant

import "holdfast/sim/patch"

// formation lists mutants that require gossip-based cluster formation.
var formation = []Mutant{
	{
		ID:    "M116",
		Fault: "servers with --bootstrap-expect create a cluster although addresses in their join list do not respond",
		Known: "Holdfast",
		Edits: []patch.Edit{{
			File: "node/cluster/founder.go",
			Old:  "	case r.unknown != nil:\n		return nil, r.unknown\n	case unresponsive >= expect:",
			New:  "	case unresponsive < 0:",
		}},
	},
	{
		ID:    "M117",
		Fault: "a server accepts requests from a client agent of another cluster",
		Known: "Holdfast",
		Edits: []patch.Edit{{
			File: "httpd/forward_member.go",
			Old:  "meant := proxy.ClusterOf(h); len(meant) > 0 &&",
			New:  "meant := proxy.ClusterOf(h); len(meant) < 0 &&",
		}},
	},
	{
		ID:    "M118",
		Fault: "members that restart at new addresses do not use these addresses to elect a leader",
		Known: "Holdfast",
		Edits: []patch.Edit{{
			File: "node/members/addresses.go",
			Old:  "moved[id] = newAddress{a.from, a.to, true}",
			New:  "moved[id] = newAddress{a.from, a.to, false}",
		}},
	},
	{
		ID:    "M119",
		Fault: "a server that rejoins deletes its old data before it has a new copy",
		Known: "Holdfast",
		Edits: []patch.Edit{{
			File: "node/cluster/kept.go",
			Old:  "	if !hasLog {\n		entries",
			New:  "	if !hasLog || old.Removed {\n		entries",
		}},
	},
}
