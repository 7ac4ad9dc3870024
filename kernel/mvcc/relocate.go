package mvcc

import "strings"

// Relocate visits the keys from a key on, until their size reaches maxBytes, and replaces them with copies in new memory. It
// returns the key at which to continue, or "" after the last one. The contents of the store do not change.
//
// It skips the versions that the history refers to, which would then exist twice.
func (s *Store) Relocate(from string, maxBytes int64) (next string) {
	s.view = nil
	// A page can keep replaced versions in memory until it is copied. Iterating over a copy makes the store copy its pages.
	before := s.Copy()
	for kv := range before.Current(Span{Key: from, End: Unbounded}) {
		if maxBytes <= 0 {
			return kv.Key
		}
		maxBytes -= kv.Size()
		if kv.Mod >= s.history.Oldest() {
			continue
		}
		moved := *kv
		moved.Key, moved.Value = strings.Clone(kv.Key), strings.Clone(kv.Value)
		s.keys.Set(moved.Key, &moved)
		if moved.Lease != 0 {
			s.leased.Set(&moved)
		}
	}
	return ""
}
