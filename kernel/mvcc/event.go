package mvcc

// Event is the change of one key.
type Event struct {
	// KV is the new version. For a deletion, only its Key, Mod and Stamp are set.
	KV *KeyValue
	// Prev is the version that was replaced, or nil if the key was created. At the compacted revision, it is nil on some
	// members; see [Event.AsOfCompaction].
	Prev *KeyValue
}

// Deleted reports whether the event deleted its key.
func (e Event) Deleted() bool { return e.KV.Version == 0 }

// AsOfCompaction returns what a compaction at a revision leaves of the event: it removes the versions that were replaced
// up to that revision. Members free them at different times, so clients must get events only through this method.
func (e Event) AsOfCompaction(compacted int64) Event {
	if e.KV.Mod <= compacted {
		e.Prev = nil
	}
	return e
}

// CreationBytes is the size of an event that replaced no version.
const CreationBytes = 96

// Size estimates the memory that the event adds to a history, in bytes. That is the version that it replaced, because
// the new version is either current, or counted by a later event. So a deletion moves bytes from the keys to the
// history without adding any, and a value that several versions share is counted once.
func (e Event) Size() int64 {
	switch {
	case e.Prev == nil:
		return CreationBytes
	case e.KeptValue():
		return e.Prev.Size() - int64(len(e.Prev.Value))
	}
	return e.Prev.Size()
}

// KeptValue reports whether the event left the value of an existing key unchanged. The versions then share its memory.
func (e Event) KeptValue() bool { return e.Prev != nil && e.Prev.Value == e.KV.Value }
