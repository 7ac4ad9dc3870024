//go:build !unix

package sweep

import "time"

var begun = time.Now()

// cpuTime returns the elapsed wall-clock time, because CPU time is not available on this platform.
func cpuTime() time.Duration { return time.Since(begun) }
