//go:build wasip1

// Command toy is the test guest for package sim. It contains the real clients and a minimal store with selectable bugs.
package main
