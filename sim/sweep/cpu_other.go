//go:build !unix

package sweep

import "time"

var begun = time.Now()

// cpuTime is not available on this system. It returns the real time, which is never less.
func cpuTime() time.Duration { return time.Since(begun) }
