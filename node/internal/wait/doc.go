// Package wait provides helpers for sleeping, comparing times and signaling between goroutines.
package wait
