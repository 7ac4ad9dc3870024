// Package fair divides a limited resource among clients, so that one client cannot starve the others.
//
// There are no fixed quotas. A single client can use the entire resource until another client needs it. With a [Budget]
// or a [Gate], the larger client then waits. With [Shares], its holder can find the client to preempt. A
// [Pool] can do neither, and keeps a reserve instead. A [Queue] admits waiting clients in turn.
//
// A client is a user, if it is known, and otherwise an IP address. Without a user, a client with k addresses gets k
// shares.
package fair
