// Package wait has small helpers for goroutines that sleep, poll or wake each other.
package wait
