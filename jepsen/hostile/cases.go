//go:build linux

package hostile

import (
	"context"
	"slices"
)

// An action performs one phase of a case. It returns an error if the phase could not be completed.
type action func(context.Context, *harness) error

// Case describes an attack and its expected outcome.
type Case struct {
	Name string

	description string // format string with one %d verb for count
	count       int    // the number of connections or requests
	// exclusive cases run alone, because they need all CPUs or file descriptors.
	exclusive bool
	flags     []string // command-line flags for the daemon
	followers int      // the number of additional members
	openFiles int      // the daemon's open file limit; 0 means the default
	// growsStore disables the final memory check, for attacks that write a lot of data.
	growsStore bool

	prepare action // runs before the first sample; optional
	attack  action // its connections are closed when it returns
	// want maps each expected response to its count, or to atLeastOne. Any other response is an error.
	want map[string]int
}

const atLeastOne = -1

// Cases returns all cases.
func Cases() []Case {
	return slices.Concat(watchCases(), connectionCases(), bodyCases(), requestCases(), portCases(), downloadCases(),
		limitCases())
}
