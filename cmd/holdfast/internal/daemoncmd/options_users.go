package daemoncmd

import (
	"holdfast/cmd/internal/program"
	"holdfast/node"
)

const usersFileFlag = "users-file"

// usersFile returns the path in --users-file. A problem with the file prevents only the start of a new cluster, which could not serve.
// Any other node starts and reports the problem, so that a bad file cannot stop a cluster during a rolling restart.
func (p *optionParser) usersFile(o *Options) string {
	path := p.optional(usersFileFlag)
	switch {
	case path == "":
	case o.Mode == node.ModeClient:
		p.fail(usersFileFlag, "a client agent stores no users", "use the flag only on members")
	case p.optional("initial-root-password-file") != "":
		p.fail(usersFileFlag, "cannot be combined with --initial-root-password-file", "remove that flag, and declare root in the users file")
	case p.err == nil && o.createsCluster():
		if err := node.CheckUsersFile(path).SetupErr; err != nil {
			p.err = &program.UsageError{Text: program.CommandName(p.cmd) + ": " + err.Error() + "; see docs/guides/security.md#declaring-users-in-a-file"}
		}
	}
	return path
}
