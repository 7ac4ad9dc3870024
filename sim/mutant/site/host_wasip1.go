package site

// report calls engine.Hooks.Mutant.
//
//go:wasmimport sim mutant
func report(name string, differs bool) (active bool)
