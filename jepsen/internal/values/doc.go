// Package values converts between the long values that workloads write and their short forms in a history. For example,
// "p3-17~2000" stands for "p3-17~2000~" repeated to a length of 2000 bytes. This keeps histories small while still
// verifying every byte of a value.
package values
