// Package auth authenticates callers by password, token or certificate, and computes changes to users and roles.
//
// Passwords are stored as argon2id hashes (RFC 9106), which are slow to compute by design. A [Checker] therefore limits
// concurrent hashing, queues clients fairly, and caches verified credentials.
package auth
