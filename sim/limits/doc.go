// Package limits lets the simulator reduce the store's limits.
//
// Production limits are generous, such as a queue of 65,536 commands. A one-minute run never reaches them, so the
// behavior at a limit would go untested. [All] lists the constants that runs reduce. Package
// rewrite instruments the guest to read the values from this package and to report each limit that is reached.
// Production code does not import this package.
package limits
