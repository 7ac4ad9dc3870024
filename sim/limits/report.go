//go:build !wasip1

package limits

// report is a no-op outside the simulator.
func report(string) {}
