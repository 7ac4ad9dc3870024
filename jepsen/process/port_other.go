//go:build !unix

package process

// reserve is a no-op on this platform.
func reserve(int) (ours bool, err error) { return true, nil }
