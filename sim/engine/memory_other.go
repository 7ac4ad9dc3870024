//go:build !linux

package engine

import "slices"

// resize makes size bytes usable. There are no guard pages here, so sim/hostbuild leaves the checks of bounds in place.
func (m *memory) resize(size int) error {
	m.bytes = slices.Grow(m.bytes, max(0, size-len(m.bytes)))[:size]
	return nil
}

func (m *memory) release() error { return nil }
