//go:build wasip1

// Command toy is the guest for the tests of package sim: a tiny store that can be told how to fail, and the real clients.
package main
