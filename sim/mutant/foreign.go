package mutant

import "holdfast/sim/patch"

// foreign has faults in how a member recognizes its own cluster and members of other clusters.
var foreign = []Mutant{
	{
		ID:    "M67",
		Fault: "members of different clusters accept each other if the clusters were made with the same flags",
		Known: "our own, before clusters had a lineage id: a majority with new disks truncated the log of the surviving member",
		Edits: []patch.Edit{{
			File: "transport/identity.go",
			Old:  "	if sameCluster && sameLineage {\n",
			New:  "	if sameLineage = true; sameCluster && sameLineage {\n",
		}},
	},
	{
		ID:    "M68",
		Fault: "a copy of a member's directory that runs at another address gets votes as if it were the member",
		Known: "our own, against an operator who believes a member lost and starts its backup on another machine",
		Edits: []patch.Edit{{
			File: "kernel/replica/lineage.go",
			Old:  "s.ID == id && r.locate(id, s.Address) != addr {\n",
			New:  "s.ID == id && s.Address == \"\" {\n",
		}},
	},
	{
		ID:    "M80",
		Fault: "a member that has lost its log votes for a member that still has it, and stores its entries",
		Known: "our own, before members remembered who has had a log: entries were committed on a disk that was there by mistake",
		Edits: []patch.Edit{{
			File: "kernel/replica/lostlog.go",
			Old:  "	if r.cfg.Mux.Identity().Lineage == none || peer.Lineage != none {\n",
			New:  "	if r.cfg.Mux.Identity().Lineage == none || peer.Lineage != none || addr != \"\" {\n",
		}},
	},
}
