package mutant

import "holdfast/sim/patch"

// oneEdit returns a synthetic mutant that replaces one piece of text.
func oneEdit(id, fault, file, old, replacement string) Mutant {
	return Mutant{ID: id, Fault: fault, Known: "synthetic: guest coverage", Edits: []patch.Edit{{File: file, Old: old, New: replacement}}}
}

// accessAndRestore lists mutants in access control and restore code that coverage showed to be untested.
var accessAndRestore = []Mutant{
	oneEdit("M130", "a user's old password still authenticates status requests on members that have cached it",
		"node/auth/checker.go", "return u != nil && u.Password == i.hash", "return u != nil && u.Password == i.hash || u != nil"),
	oneEdit("M131", "deleting a user does not revoke the tokens that the user created",
		"kernel/access.go", "return t.Creator == name })", "return false })"),
	oneEdit("M132", "permission to read a key also allows writing it",
		"kernel/access.go", "return r.Write })", "return slices.Concat(r.Read, r.Write) })"),
	oneEdit("M133", "a watch continues after its token has expired",
		"kernel/tokens.go", "e > now && (at == 0 || e < at)", "e > now && e < at"),
	oneEdit("M134", "the store index does not jump when an archive from another cluster is restored",
		"kernel/swap.go", "max(s.index, highest, w.MinIndex) + 1", "max(s.index, highest) + 1"),
	oneEdit("M135", "a restore does not update the size of users and secrets, so members that load a snapshot disagree with the others",
		"kernel/swap.go", "	s.updateOtherSize()\n", ""),
	oneEdit("M136", "a restore keeps the current secrets",
		"kernel/swap.go", "st.deadlines, st.secrets", "st.deadlines, s.secrets"),
	oneEdit("M137", "a snapshot taken during a restore loses the staged users and roles",
		"kernel/staging.go", "l.s.staging.access = r.accessRecord()", "r.accessRecord()"),
	oneEdit("M138", "a recovered member keeps the event history of the old cluster",
		"kernel/recovery.go", "	s.eventHistory = newEventHistory(s.settings, s.index+1)\n", ""),
}
