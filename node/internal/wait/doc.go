// Package wait provides helpers for sleeping, polling and signaling between goroutines.
package wait
