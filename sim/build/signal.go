package build

import "holdfast/sim/patch"

// noSignals removes the goroutine that signal.Notify starts, and the wait for it in signal.Stop. WASI has no signals,
// and the goroutine would poll for them without ever yielding to the engine.
var noSignals = []patch.Edit{
	{Module: patch.GOROOT, File: "os/signal/signal_unix.go", Old: "watchSignalLoop = loop", New: "watchSignalLoop = nil"},
	{Module: patch.GOROOT, File: "os/signal/signal.go", Old: "\tsignalWaitUntilIdle()\n", New: "\n"},
}
