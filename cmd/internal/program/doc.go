// Package program provides the code shared by Holdfast's executables: exit codes, usage errors, version information,
// and range-checked flags.
package program
