package site

// isSelected calls engine.Hooks.Mutant.
//
//go:wasmimport sim mutant
func isSelected(name string) bool

// Site is a place at which a mutant differs from the original code. It needs no lock, because a guest has one thread.
type Site struct {
	Name string

	// These fields avoid repeated calls to the host.
	queried, selected bool
}

// Active reports whether to execute the mutant instead of the original code.
func (s *Site) Active() bool {
	if !s.queried {
		s.selected = isSelected(s.Name)
		s.queried = true
	}
	return s.selected
}
