package kernel

// Relocation is the progress of [State.Relocate]. The zero value starts at the first key.
type Relocation struct {
	inV3 bool
	next string
}

// Relocate moves about maxBytes of keys to new memory, and reports whether there are more. maxBytes must be positive. Entries may
// be applied between calls. Neither the contents of the state nor the result of any entry changes.
//
// Go's heap has separate pages for each size of object, and never moves an object. After many keys have been deleted, the
// remaining ones can therefore occupy all the old pages, which values of another size cannot use. Copies first fill the holes in
// those pages. If garbage is collected several times during a pass, they keep filling the same pages, and the others become free.
func (s *State) Relocate(r *Relocation, maxBytes int64) (more bool) {
	if r.inV3 {
		r.next = s.v3.Keys.Relocate(r.next, maxBytes)
		return r.next != ""
	}
	r.next = s.tree.Relocate(r.next, maxBytes, s.history.First())
	r.inV3 = r.next == ""
	return true
}
