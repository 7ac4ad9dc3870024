package soak

import (
	"fmt"
	"slices"

	"holdfast/jepsen"
)

// key is what one client knows about a key that only this client changes. A value of "" means that
// the key does not exist.
type key struct {
	path  string
	acked string // the last value that was acknowledged or read
	// unsure has the values of changes with an unknown outcome. They may still take place at any
	// time.
	unsure []string
}

// may reports whether the store may have the value.
func (k *key) may(value string) bool { return value == k.acked || slices.Contains(k.unsure, value) }

// learn updates the key from the result of an operation and returns what is wrong with it.
func (k *key) learn(o *jepsen.Operation) string {
	after := o.Arg
	if o.Op == jepsen.Delete {
		after = ""
	}
	switch {
	case o.Outcome == jepsen.Unknown:
		k.unsure = append(k.unsure, after)
	case o.Op == jepsen.Read && o.Outcome == jepsen.OK:
		return k.see(o, o.Result)
	case o.Op.Reads():
	case o.Outcome == jepsen.OK:
		k.acked = after
	case o.ErrorCode == codeKeyNotFound:
		return k.see(o, "")
	case o.ErrorCode == codeTestFailed && o.Result != o.Prev:
		return k.see(o, o.Result)
	case o.ErrorCode != 0:
		return fmt.Sprintf("%s of %s was rejected: code %d: %s", o.Op, o.Key, o.ErrorCode, o.Error)
	}
	return ""
}

// see compares the value in the store with the expected ones.
func (k *key) see(o *jepsen.Operation, value string) string {
	if !k.may(value) {
		return fmt.Sprintf("%s of %s via %s returned %.40q; the last acknowledged value is %.40q, and %d writes have an unknown outcome",
			o.Op, k.path, o.Member, value, k.acked, len(k.unsure))
	}
	k.acked = value
	return ""
}

// Error codes of the API that are normal answers.
const (
	codeKeyNotFound = 100
	codeTestFailed  = 101
	codeInternal    = 300 // and above: the member could not handle the request
)
