// Package shadow checks, inside a simulated member, that a snapshot captures the whole state of the kernel.
//
// Members load only a few snapshots in a run, and rarely one that contains a short-lived state, such as a restore in
// progress. A [State] can be loaded after any log entry. It must then behave exactly like the original.
package shadow
