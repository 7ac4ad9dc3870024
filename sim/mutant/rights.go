package mutant

import "holdfast/sim/patch"

// rights lists mutants that only permission changes expose.
var rights = []Mutant{
	{
		ID:    "M98",
		Fault: "permissions are not rechecked when a write is applied, so the write succeeds even if they were revoked in the meantime",
		Known: "synthetic: permission changes",
		Edits: []patch.Edit{{
			File: "kernel/access.go",
			Old:  "if !a.Enabled || revision == a.Revision {",
			New:  "if !a.Enabled || revision != 0 {",
		}},
	},
	{
		ID:    "M99",
		Fault: "a watch continues after its permission is revoked",
		Known: "synthetic: permission changes",
		Edits: []patch.Edit{{
			File: "node/watch/hub.go",
			Old:  "if !w.isAllowed(a) {",
			New:  "if w.allowed == nil && !w.isAllowed(a) {",
		}},
	},
	{
		ID:    "M113",
		Fault: "a joining member that has not yet received the permissions behaves as if authentication were disabled",
		Known: "Holdfast, until a security audit",
		Edits: []patch.Edit{{
			File: "node/replica/permission.go",
			Old:  "func (r *Replica) CurrentAccess() *kernel.Access {\n",
			New:  "func (r *Replica) CurrentAccess() *kernel.Access {\n	if _, version := r.Members(); version == \"\" {\n		return r.Access()\n	}\n",
		}},
	},
	{
		ID:    "M114",
		Fault: "a restarted member without a leader uses the permissions in its snapshot, ignoring its log, and does not check the snapshots that it serves",
		Known: "Holdfast, until a security audit",
		Edits: []patch.Edit{
			{
				File: "node/replica/permission.go",
				Old:  "r.fullPreview.get(r.catchUpTo.Load(), math.MaxUint64); complete {",
				New:  "r.fullPreview.get(r.catchUpTo.Load(), 0*math.MaxUint64); complete || p != nil {",
			},
			{
				File: "node/snapshot.go",
				Old:  "m.node.Check(state.Access(), c, Root)",
				New:  "nil",
			},
		},
	},
	{
		ID:    "M115",
		Fault: "a restore is authorized only when its headers arrive",
		Known: "Holdfast, until a security audit",
		Edits: []patch.Edit{{
			File: "node/snapshot.go",
			Old:  "	return &Restore{m, c}, nil",
			New:  "	return &Restore{m, Embedder()}, nil",
		}},
	},
}
