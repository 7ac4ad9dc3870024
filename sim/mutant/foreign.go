package mutant

import "holdfast/sim/patch"

// foreign lists mutants in the checks that reject members of other clusters.
var foreign = []Mutant{
	{
		ID:    "M67",
		Fault: "members of different clusters accept each other if the clusters were created with the same flags",
		Known: "Holdfast, before clusters had a lineage ID: a majority with new disks truncated the surviving member's log",
		Edits: []patch.Edit{{
			File: "transport/identity.go",
			Old:  "	if sameCluster && sameLineage {\n",
			New:  "	if sameLineage = true; sameCluster && sameLineage {\n",
		}},
	},
	{
		ID:    "M68",
		Fault: "a copy of a member's data directory that runs at another address receives votes as that member",
		Known: "synthetic: an operator assumes that a member is lost and starts its backup on another machine",
		Edits: []patch.Edit{{
			File: "node/replica/peerguard.go",
			Old:  "s.ID == id && g.addresses.Locate(id, s.Address) != addr {\n",
			New:  "s.ID == id && s.Address == \"\" {\n",
		}},
	},
	{
		ID:    "M80",
		Fault: "a member that has lost its log votes for a member that still has one, and accepts its entries",
		Known: "Holdfast, before members tracked which peers had a log: entries were committed on a disk that was attached by mistake",
		Edits: []patch.Edit{{
			File: "node/replica/lostlog.go",
			Old:  "	if g.cfg.Mux.Identity().Lineage == none || peer.Lineage != none {\n",
			New:  "	if g.cfg.Mux.Identity().Lineage == none || peer.Lineage != none || addr != \"\" {\n",
		}},
	},
}
