// Package bulk writes any number of v3 keys with ordinary transactions, and leaves out the keys that have changed since
// the caller read them. Reverting a prefix and importing one both use it.
package bulk
