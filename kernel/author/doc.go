// Package author describes who changed the v3 key space, and when. Every version of a key and every lease has a [Stamp].
//
// Stamps are replicated, so they are equal on all members. They are for operators: etcd's API does not return them, and
// the result of a command never depends on them.
package author
