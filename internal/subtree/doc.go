// Package subtree exports the keys under a prefix as JSON, and imports them into a running cluster.
//
// An import is a repair in the sense of package repair. [File.Compare] plans it, and [Plan.Write] commits it with
// ordinary conditional writes, so it needs only the permissions for its keys. It is not atomic, but it does not modify its
// source, and can be run again.
package subtree
