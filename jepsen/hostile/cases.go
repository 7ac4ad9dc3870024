//go:build linux

package hostile

import (
	"context"
	"slices"
)

// An action is what attackers do in one phase of a case. An error means that it could not be done.
type action func(context.Context, *stage) error

// Case is one attack.
type Case struct {
	Name string

	description string // has one %d verb for count
	count       int    // the number of connections or requests
	// exclusive cases run alone, because they need all CPUs or file descriptors.
	exclusive bool
	flags     []string // of the daemon
	followers int      // the number of additional members
	openFiles int      // the daemon's limit, if not 0
	// growsStore disables the check of the final memory, because the attack writes a lot of data.
	growsStore bool

	prepare action // runs before the first sample; optional
	attack  action // its connections are closed when it returns
	// control, if set, replaces the usual checks: the daemon's peak memory under attack is compared
	// with its peak under control.
	control action
	// want holds the number of each response, or atLeastOne. No other response may occur.
	want map[string]int
}

const atLeastOne = -1

// Cases returns all cases.
func Cases() []Case {
	return slices.Concat(watchCases(), connectionCases(), bodyCases(), requestCases(), portCases(), downloadCases(), limitCases())
}
