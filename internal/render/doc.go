// Package render converts stored values to text that people can read and compare. It recognizes text, JSON, and the
// protobuf and encrypted formats of Kubernetes, and falls back to a hex dump.
//
// Values are untrusted: the text is bounded and safe to print on a terminal. It omits details, so it cannot be converted
// back, and different values can have the same text.
//
// The package also quotes names for output ([QuoteName]) and for suggested commands ([ShellWord]), which loses nothing.
package render
