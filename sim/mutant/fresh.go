package mutant

import "holdfast/sim/patch"

// fresh lists mutants in membership, restores, access control and forwarding. To avoid bias, they were written without
// knowledge of the simulator or its workloads.
var fresh = []Mutant{
	{
		ID:    "M150",
		Fault: "The quorum check of membership changes accepts exactly half of the voters as a majority.",
		Known: "Written without knowledge of the workloads.",
		Edits: []patch.Edit{{
			File: "node/members/quorum.go",
			Old:  "responding <= size/2 {",
			New:  "responding < size/2 {",
		}},
	},
	{
		ID:    "M151",
		Fault: "A new member enters the Raft configuration as a voter, before it has started or caught up.",
		Known: "Written without knowledge of the workloads.",
		Edits: []patch.Edit{{
			File: "node/members/plan.go",
			Old:  "raft.Server{Suffrage: raft.Nonvoter, ID:",
			New:  "raft.Server{Suffrage: raft.Voter, ID:",
		}},
	},
	{
		ID:    "M152",
		Fault: "Removing a member changes the member table in place, although views and unwritten snapshots share it.",
		Known: "Written without knowledge of the workloads.",
		Edits: []patch.Edit{{
			File: "kernel/members.go",
			Old:  "slices.Delete(slices.Clone(t.members), i, i+1)",
			New:  "slices.Delete(t.members, i, i+1)",
		}},
	},
	{
		ID:    "M153",
		Fault: "A restore of the whole store keeps the old index of deadlines, so restored keys do not expire.",
		Known: "Written without knowledge of the workloads.",
		Edits: []patch.Edit{{
			File: "kernel/swap.go",
			Old:  "s.tree, s.deadlines, s.secrets = st.tree, st.deadlines, st.secrets",
			New:  "s.tree, s.secrets = st.tree, st.secrets",
		}},
	},
	{
		ID:    "M154",
		Fault: "A step of a restore remembers only whether its latest try had an unknown outcome, so a committed restore can be reported as rejected.",
		Known: "Written without knowledge of the workloads.",
		Edits: []patch.Edit{{
			File: "node/replica/restore.go",
			Old:  "unknown = unknown || errors.Is(err, ErrUnknown)",
			New:  "unknown = errors.Is(err, ErrUnknown)",
		}},
	},
	{
		ID:    "M155",
		Fault: "A restore continues from the store index of the archive even if the cluster's own is higher, so indices repeat.",
		Known: "Written without knowledge of the workloads.",
		Edits: []patch.Edit{{
			File: "kernel/swap.go",
			Old:  "max(s.index, highest, w.MinIndex) + 1",
			New:  "max(highest, w.MinIndex) + 1",
		}},
	},
	{
		ID:    "M156",
		Fault: "Deleting a role revokes it from copies of the users, so a later role of the same name inherits its grants.",
		Known: "Written without knowledge of the workloads.",
		Edits: []patch.Edit{{
			File: "kernel/access.go",
			Old:  "u := &next.Users[i]",
			New:  "u := next.Users[i]",
		}},
	},
	{
		ID:    "M157",
		Fault: "Open watches are checked again only when authentication is switched on or off, and not when a permission is revoked.",
		Known: "Written without knowledge of the workloads.",
		Edits: []patch.Edit{{
			File: "node/replica/fsm.go",
			Old:  "if changed != access {",
			New:  "if changed.Enabled != access.Enabled {",
		}},
	},
	{
		ID:    "M158",
		Fault: "The proxy treats PUT and DELETE as idempotent, and sends them to the next member if the first one does not respond.",
		Known: "Written without knowledge of the workloads.",
		Edits: []patch.Edit{{
			File: "httpd/proxy/client.go",
			Old:  "errors.Is(err, ErrNoResponse) && !r.reads()",
			New:  "errors.Is(err, ErrNoResponse) && r.Header.IsPost()",
		}},
	},
	{
		ID:    "M159",
		Fault: "A follower that cannot apply a forwarded write in time reports it as not applied, although the leader has committed it.",
		Known: "Written without knowledge of the workloads.",
		Edits: []patch.Edit{{
			File: "node/replica/forwarder.go",
			Old:  "return ProposeResult{}, fmt.Errorf(\"%w (%w)\", ErrUnknown, err)",
			New:  "return ProposeResult{}, err",
		}},
	},
}
