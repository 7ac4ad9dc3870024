// Package wire encodes and decodes the numbers, strings and lists that the kernel's entries and snapshots consist of.
// docs/internals/formats.md describes the formats.
package wire
