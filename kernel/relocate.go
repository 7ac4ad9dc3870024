package kernel

// Relocation is the progress of [State.Relocate]. The zero value starts at the first key.
type Relocation struct {
	inV3 bool
	next string
}

// Relocate moves about maxBytes of keys to new memory, which must be positive, and reports whether there are more. Entries may be
// applied between calls. Neither the contents of the state nor the result of any entry changes.
//
// Go's heap has separate pages for each size of object, and never moves an object. After many keys have been deleted, the
// remaining ones can therefore occupy all the old pages, which values of another size cannot use. New copies fill pages
// completely, and the others become free.
func (s *State) Relocate(r *Relocation, maxBytes int64) (more bool) {
	if r.inV3 {
		r.next = s.v3.Keys.Relocate(r.next, maxBytes)
		return r.next != ""
	}
	r.next = s.tree.Relocate(r.next, maxBytes, s.history.First())
	r.inV3 = r.next == ""
	return true
}
