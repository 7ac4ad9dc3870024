// Package declared makes the store's users and roles match a users file.
//
// A [File] is one member's copy, with its password files. Copies change at different times, so a member never applies its own. Its
// [Reconciler] sends an offer to the leader whenever the copy differs from the store. The leader polls the voters, and proposes the
// part of the offer that a majority has. The leader needs no file itself, and a store that matches causes no traffic.
//
// # Passwords
//
// The voters compare a digest of the declaration, which excludes the passwords, and then each password separately, so that one
// missing file does not block the other users. These messages carry a password only as the bcrypt hash that the store would hold.
//
// # Why the store does not flip
//
// The leader reads the revision of the users before it polls, and its [kernel.ReplaceAccess] is conditional on that revision. If
// the store had a new version at that revision, a majority had read the new version before the poll began. Every majority then
// includes a voter that rejects the old version.
//
// # New clusters
//
// Authentication is enabled only before the cluster version is set, which is before any member serves a client. Package cluster
// does not set the version until an offer has been applied.
package declared
