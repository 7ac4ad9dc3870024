package jepsen

import (
	"encoding/base64"

	"holdfast/jepsen/internal/access"
)

// Users in runs with authentication. A user's password equals the user name unless written as "name:password".
const (
	// Root is the user with all permissions.
	Root = "root"
	// Worker can read and write all keys, as the ordinary workloads require.
	Worker = "worker"
	// Visitor has the role of the same name, whose permissions change during the run.
	Visitor = "visitor"
	// UnknownUser is a user that does not exist.
	UnknownUser = "absent"
	// WrongPasswordUser is root with a wrong password.
	WrongPasswordUser = Root + ":wrong"
	// Manager is repeatedly granted and stripped of the root role.
	Manager = "manager"
)

const (
	// OtherPassword is the alternate password of the visitor and manager users.
	OtherPassword = "other"
	// ExtraRole is a second role of the visitor user.
	ExtraRole = "extra"
)

// Authorization returns the Authorization header value for a user. Members ignore the header while authentication is
// disabled.
func Authorization(user string) string {
	name, password := access.SplitUser(user)
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(name+":"+password))
}
