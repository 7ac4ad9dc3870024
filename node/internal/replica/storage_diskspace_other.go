//go:build !unix

package replica

// readFileSystem is not implemented on this platform.
func readFileSystem(string) (_ fileSystem, known bool) { return fileSystem{}, false }
