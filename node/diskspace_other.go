//go:build !unix

package node

// freeBytes is not implemented on this platform.
func freeBytes(string) (free int64, known bool) { return 0, false }
