//go:build !unix

package cputime

import "time"

var begun = time.Now()

// Used returns the elapsed wall-clock time, because CPU time is not available on this platform.
func Used() time.Duration { return time.Since(begun) }
