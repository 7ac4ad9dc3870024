// Package access holds the replicated data of authentication: users, roles and API tokens ([Access]), and the logins of
// users who have presented a password ([Logins]). It also computes what a set of roles may read and write.
//
// Passwords and tokens are opaque hashes here; package node/auth creates and verifies them. Like the rest of the
// kernel, this package is deterministic.
package access
