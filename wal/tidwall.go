package wal

import (
	"reflect"

	tidwall "github.com/tidwall/wal"
)

// tidwallLog is tidwall/wal with a preallocated buffer for the last segment.
//
// tidwall/wal keeps the last segment in memory, in a buffer that starts empty and grows by a quarter at a time. It has
// no option to size the buffer, so the private field is set by reflection. Without this, BenchmarkStoreLogs/64
// allocates six times as many bytes and uses about 70% more user CPU time. If a version of tidwall/wal lacks the field,
// only the optimization is lost.
type tidwallLog struct {
	*tidwall.Log
	buffer []byte // holds the last segment; reused for each new segment
}

func openTidwallLog(dir string, o *tidwall.Options) (appender, error) {
	t, err := tidwall.Open(dir, o)
	if err != nil {
		return nil, err
	}
	// Leave headroom, because the last record can extend past SegmentSize.
	l := &tidwallLog{t, make([]byte, 0, min(o.SegmentSize+o.SegmentSize/8, maxReservedBytes))}
	l.reserve()
	return l, nil
}

// ClearCache removes full segments from memory, and uses their buffer for the new last segment.
func (l *tidwallLog) ClearCache() error {
	if err := l.Log.ClearCache(); err != nil {
		return err
	}
	l.reserve()
	return nil
}

// reserve moves the last segment into the preallocated buffer, which no other segment may still be using.
func (l *tidwallLog) reserve() {
	if records := tailBuffer(l.Log); records != nil && cap(*records) < cap(l.buffer) {
		*records = append(l.buffer[:0], *records...)
	}
}

// tailBuffer returns the field in which tidwall/wal keeps the records of the last segment, or nil
// if this version has no such field.
func tailBuffer(l *tidwall.Log) *[]byte {
	segments := reflect.ValueOf(l).Elem().FieldByName("segments")
	if segments.Kind() != reflect.Slice || segments.Len() == 0 {
		return nil
	}
	last := segments.Index(segments.Len() - 1)
	if last.Kind() != reflect.Pointer || last.Elem().Kind() != reflect.Struct {
		return nil
	}
	records := last.Elem().FieldByName("ebuf")
	if !records.IsValid() || records.Type() != reflect.TypeFor[[]byte]() {
		return nil
	}
	return (*[]byte)(records.Addr().UnsafePointer())
}
