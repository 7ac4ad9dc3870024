//go:build !unix

package limits

// ReadProcess reports no limits on this platform.
func ReadProcess() Process { return Process{Files: unknown, Memory: unknown} }
