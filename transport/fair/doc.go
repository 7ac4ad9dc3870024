// Package fair divides a limited resource among clients, so that one client cannot starve the others.
//
// There are no fixed quotas. A single client can use the entire resource until another client needs it, at which point
// the largest holder is preempted. Clients are identified by IP address, so a client with k addresses gets k shares.
package fair
