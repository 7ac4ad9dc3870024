// Package values converts between the long values that workloads write and their short forms in a history. "p3-17~2000"
// stands for 2000 bytes that repeat "p3-17~2000~". A value of a megabyte thus fits in a line, and is still compared in full.
package values
