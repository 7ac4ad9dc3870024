// Package fair divides a limited resource among clients, so that one client cannot starve the others.
//
// There are no fixed quotas. A single client may use all of a resource until another one needs it; then the
// client that holds the most has to give way. Clients are identified by IP address, so a client with k
// addresses gets k shares.
package fair
