// Package auth authenticates callers by password, token or certificate, and computes changes to users and roles.
//
// Passwords are stored as bcrypt hashes, so that they also work in etcd. Hashing is slow by design. A [Checker] therefore
// limits concurrent hashing, queues clients fairly, and caches verified credentials.
package auth
