//go:build !unix

package daemoncmd

// allowBackgroundOutput does nothing, because this platform has no job control.
func allowBackgroundOutput() {}
