// Package repair decides which keys a repair writes. A repair brings back earlier versions of some keys while clients
// keep running: a revert, the import of a prefix, or the restore of a table. They differ only in where the versions come
// from, and in how they are written.
//
// A key with a lease or a v2 TTL, then or now, belongs to a running program, so a repair leaves it alone unless the
// operator asks for it. [Rule] has the details.
package repair
