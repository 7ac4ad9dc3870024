// Package transporttest provides an in-memory network with partitions, for tests that run several members in one
// process.
//
// A [Host] implements transport.Network. Like TCP, it fails with syscall.ECONNREFUSED if nothing listens on the dialed
// address, and with syscall.EADDRINUSE if the address of a new listener is taken.
//
// The package does not import transport, so that the tests of transport can use it.
package transporttest
