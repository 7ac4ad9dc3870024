package kernel

import (
	"encoding/binary"
	"errors"
	"iter"

	"holdfast/kernel/author"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/internal/wire"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
)

// The second byte of a v3 record. The records are in this order, and the first kind occurs exactly once.
const (
	v3Revisions = 1 + iota
	v3Lease
	v3Key
	v3Change      // newest first; see mvcc.HistoryLoader
	v3HistorySize // only in a compacted history; see mvcc.HistoryLoader.SetSize
)

// maxRevision is the highest v3 revision that a restore accepts. Snapshots allow up to twice this value, which leaves
// ample headroom for later writes and restores.
const maxRevision = 1 << 61

// records returns the snapshot records of the key space, each starting with the byte kind. They share one buffer, so
// each is valid only until the next one.
func (v V3) records(kind byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		history := v.Keys.History()
		neverUsed := history.Revision == 1 && history.Compacted == 0 && v.size() == 0
		if neverUsed {
			return
		}

		record := appendNumbers([]byte{kind, v3Revisions}, history.Revision, history.Compacted, v.ResetUnixMilli)
		if !yield(record) {
			return
		}
		for l := range v.Leases.All() {
			record = appendLease(append(record[:0], kind, v3Lease), l)
			if !yield(record) {
				return
			}
		}
		for kv := range v.Keys.All() {
			record = appendKey(append(record[:0], kind, v3Key), kv)
			if !yield(record) {
				return
			}
		}
		for change := range history.Changes() {
			record = appendChange(append(record[:0], kind, v3Change), change)
			if !yield(record) {
				return
			}
		}
		if history.Compacted > 0 && history.Size() > 0 {
			yield(appendNumbers(append(record[:0], kind, v3HistorySize), history.Size()))
		}
	}
}

// The kinds of versions that a change can replace.
const (
	replacedNothing = iota
	replacedValue
	replacedMetadata // the value is the same as in the new version, and is omitted
)

// appendChange appends a change of the v3 history: its key, revision and time, the stamp of a deletion, and then the
// version that it replaced.
func appendChange(b []byte, c mvcc.Change) []byte {
	b = appendNumbers(wire.AppendString(b, c.Key), c.Revision, c.Time)
	b = appendStamp(b, c.Deletion)
	switch {
	case c.Prev == nil:
		return append(b, replacedNothing)
	case c.KeptValue:
		return appendMetadata(append(b, replacedMetadata), c.Prev)
	}
	return appendVersion(append(b, replacedValue), c.Prev)
}

// readChange decodes the output of appendChange. It reports errors through r.
func readChange(r *wire.Reader, authors *author.Cache) mvcc.Change {
	c := mvcc.Change{
		Key:      r.String(mvcc.MaxRequestBytes),
		Revision: r.Int64(),
		Time:     int64(r.Time(clustertime.Max)),
		Deletion: readStamp(r, authors),
	}
	switch r.Byte() {
	case replacedNothing:
		// The change created the key.
	case replacedValue:
		c.Prev = readVersion(r, authors, c.Key)
	case replacedMetadata:
		c.Prev = readMetadata(r, authors)
		c.KeptValue = true
	default:
		r.Fail("unknown kind of change")
	}
	return c
}

// appendLease appends the record of a lease, which ends with its owner only if it has one.
func appendLease(b []byte, l lease.Lease) []byte {
	b = appendNumbers(b, l.ID, l.TTL, l.Deadline, l.Revision)
	b = appendStamp(b, l.Granted)
	if l.Owner != "" {
		b = wire.AppendString(b, l.Owner)
	}
	return b
}

// readLease decodes the output of appendLease. It reports errors through r.
func readLease(r *wire.Reader, authors *author.Cache) lease.Lease {
	l := lease.Lease{ID: r.Int64(), TTL: r.Int64(), Deadline: r.Int64(), Revision: r.Int64(), Granted: readStamp(r, authors)}
	if len(r.Rest) == 0 {
		return l
	}
	l.Owner = r.String(MaxNameBytes)
	if l.Owner == "" {
		r.Fail("empty owner of a lease")
	}
	return l
}

func appendNumbers(b []byte, list ...int64) []byte {
	for _, n := range list {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

func appendKey(b []byte, kv *mvcc.KeyValue) []byte {
	return appendVersion(wire.AppendString(b, kv.Key), kv)
}

func readKey(r *wire.Reader, authors *author.Cache) *mvcc.KeyValue {
	key := r.String(mvcc.MaxRequestBytes)
	return readVersion(r, authors, key)
}

// appendVersion appends all fields of kv except its key.
func appendVersion(b []byte, kv *mvcc.KeyValue) []byte {
	return appendMetadata(wire.AppendString(b, kv.Value), kv)
}

func readVersion(r *wire.Reader, authors *author.Cache, key string) *mvcc.KeyValue {
	value := r.String(mvcc.MaxRequestBytes - len(key))
	kv := readMetadata(r, authors)
	kv.Key = key
	kv.Value = value
	return kv
}

// appendMetadata appends all fields of kv except its key and its value.
func appendMetadata(b []byte, kv *mvcc.KeyValue) []byte {
	b = appendNumbers(b, kv.Create, kv.Mod, kv.Version, kv.Lease)
	return appendStamp(b, kv.Stamp)
}

func readMetadata(r *wire.Reader, authors *author.Cache) *mvcc.KeyValue {
	return &mvcc.KeyValue{
		Create:  r.Int64(),
		Mod:     r.Int64(),
		Version: r.Int64(),
		Lease:   r.Int64(),
		Stamp:   readStamp(r, authors),
	}
}

// noStamp replaces the kind of author in the encoding of a zero stamp, and nothing follows it.
const noStamp = 0

// appendStamp appends the kind of a stamp's author, its name and address, and the time.
func appendStamp(b []byte, stamp author.Stamp) []byte {
	if stamp.Author == nil {
		return append(b, noStamp)
	}
	b = append(b, byte(stamp.Author.Kind))
	b = wire.AppendString(b, stamp.Author.Name)
	b = wire.AppendString(b, stamp.Author.Address)
	return binary.AppendVarint(b, stamp.UnixMilli)
}

// readStamp decodes the output of appendStamp. It reports errors through r.
func readStamp(r *wire.Reader, authors *author.Cache) author.Stamp {
	kind := author.Kind(r.Byte())
	if kind == noStamp {
		return author.Stamp{}
	}
	if kind > author.TableRestore {
		r.Fail("unknown kind of author")
	}
	saved := author.Author{Kind: kind, Name: r.SharedString(author.MaxBytes), Address: r.SharedString(author.MaxBytes)}
	return author.Stamp{Author: authors.Intern(saved), UnixMilli: r.Varint()}
}

// v3Loader builds a key space from its records.
type v3Loader struct {
	V3
	last    byte // the kind of the previous record
	history *mvcc.HistoryLoader
	// loadedBytes is the size of the keys and leases as the quota counts it, even if they are not kept.
	loadedBytes int64
	// historyBytes estimates the size of the history.
	historyBytes int64
}

func newV3Loader() v3Loader { return v3Loader{V3: newV3()} }

// load reads a record after its first byte. If keep is false, it checks only the record's syntax and position, and
// retains no leases or keys.
func (l *v3Loader) load(r *wire.Reader, keep bool) {
	// The record of the revisions comes first, and only once. The others are sorted by kind.
	kind := r.Byte()
	isFirst := l.last == 0
	mustBeFirst := kind == v3Revisions
	if kind < l.last || isFirst != mustBeFirst {
		r.Fail("order of v3 records")
		return
	}
	l.last = kind

	var err error
	switch kind {
	case v3Revisions:
		l.loadRevisions(r)
	case v3Lease:
		saved := readLease(r, &l.authors)
		l.loadedBytes += lease.SizeBytes
		if r.Err == nil && keep {
			err = l.Leases.Load(saved)
		}
	case v3Key:
		kv := readKey(r, &l.authors)
		l.loadedBytes += kv.Size()
		if r.Err == nil && keep {
			err = l.addKey(kv)
		}
	case v3Change:
		change := readChange(r, &l.authors)
		l.historyBytes += max(change.Prev.Size(), mvcc.CreationBytes)
		if r.Err == nil && keep {
			err = l.addChange(change)
		}
	case v3HistorySize:
		size := r.Int64()
		if r.Err == nil && keep {
			err = l.setHistorySize(size)
		}
	default:
		r.Fail("unknown v3 record")
	}
	if err != nil {
		r.Fail(err.Error())
	}
}

// loadRevisions reads the current and the compacted revision, and starts an empty store at them.
func (l *v3Loader) loadRevisions(r *wire.Reader) {
	revision := r.Int64()
	compacted := r.Int64()
	l.ResetUnixMilli = r.Int64()

	// A store that was restored at maxRevision continues beyond it.
	validRevision := revision >= 1 && revision <= 2*maxRevision
	validCompacted := compacted >= 0 && compacted <= revision
	if !validRevision || !validCompacted {
		r.Fail("v3 revisions")
	}
	l.Keys = mvcc.NewAt(revision, compacted)
}

func (l *v3Loader) addKey(kv *mvcc.KeyValue) error {
	if _, ok := l.Leases.Get(kv.Lease); kv.Lease != 0 && !ok {
		return errors.New("a key without its lease")
	}
	return l.Keys.Load(kv)
}

func (l *v3Loader) addChange(c mvcc.Change) error {
	if l.history == nil {
		l.history = l.Keys.LoadHistory()
	}
	return l.history.Add(c)
}

func (l *v3Loader) setHistorySize(bytes int64) error {
	const maxBytes = 1 << 60 // prevents an overflow as the history grows
	if l.history == nil || bytes <= 0 || bytes > maxBytes {
		return errors.New("size of the v3 history")
	}
	l.history.SetSize(bytes)
	return nil
}

// finish returns the loaded key space. Call it after the last record.
func (l *v3Loader) finish() V3 {
	if l.history != nil {
		l.history.Finish()
	}
	return l.V3
}

// isV3Change reports whether a record belongs to the v3 history, which a restore omits.
func isV3Change(record []byte) bool { return len(record) > 1 && record[1] >= v3Change }

// stage adds one v3 record of a restore to the staged key space v. It reports errors through r.
func (v *V3) stage(r *wire.Reader) {
	hasKind := len(r.Rest) > 0
	if hasKind && r.Rest[0] >= v3Change {
		r.Fail("v3 history in a restore")
		return
	}

	// The loader checks the order of the records, so it needs the kind of the previous one. Infer that from the staged
	// data, because a member that has loaded this data from a snapshot must accept the same records.
	l := v3Loader{V3: *v}
	followsRevisions := hasKind && r.Rest[0] != v3Revisions
	if v.Keys.Len() > 0 {
		l.last = v3Key
	} else if v.Leases.Len() > 0 || followsRevisions {
		l.last = v3Revisions
	}

	const keep = true
	l.load(r, keep)
	*v = l.V3
}
