//go:build !linux

package engine

import "slices"

// resize makes size bytes accessible. This platform has no guard pages, so sim/hostbuild keeps bounds checks enabled.
func (m *memory) resize(size int) error {
	m.bytes = slices.Grow(m.bytes, max(0, size-len(m.bytes)))[:size]
	return nil
}

func (m *memory) release() error { return nil }
