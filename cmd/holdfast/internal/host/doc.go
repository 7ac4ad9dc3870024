// Package host collects machine information for the Redis Enterprise bootstrap API. It is not linked into the
// simulator's guest.
package host
