// Package golden pins the formats that other builds must understand. Only tests import it.
//
// A test that encodes a value and decodes it again still passes if both directions change. So each package compares
// its encodings with its section of a golden file in this package's testdata: [Peers] or [Files]. This package's own test
// adds what the source declares: peer calls, JSON fields and constants. The log's commands are in kernel/testdata/log.txt.
//
// See "Changing a format" in CONTRIBUTING.md.
package golden
