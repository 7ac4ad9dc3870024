// Package auth authenticates callers by password, token or certificate, and computes changes of users and roles.
//
// Passwords are stored as argon2id hashes (RFC 9106), which are slow to compute by design. A [Checker] therefore limits how
// many it computes concurrently, lets clients take turns, and caches the credentials that it has verified.
package auth
