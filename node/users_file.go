package node

import "holdfast/node/internal/declared"

// UsersFileCheck is the result of [CheckUsersFile]. Its messages never include a password.
type UsersFileCheck struct {
	// Problems describes why the file, or some of its passwords, would have no effect.
	Problems []string
	// SetupErr is the problem, if any, that would prevent a new cluster from enabling authentication.
	SetupErr error
	// Notices describes the passwords that are usable, but may not be what their files seem to contain.
	Notices []string
}

// CheckUsersFile reads a file for Config.UsersFile, and its password files.
func CheckUsersFile(path string) UsersFileCheck {
	file := declared.Open(path, nil /* checker */)
	_, err := file.RootPassword()
	return UsersFileCheck{Problems: file.Problems(), SetupErr: err, Notices: file.Notices()}
}
