package wal

import (
	"errors"
	"reflect"

	tidwall "github.com/tidwall/wal"
)

// unbufferedLog is a tidwall/wal log that does not keep its last segment in memory. This package never reads that copy, and
// growing it would allocate five bytes for each byte that is written. tidwall/wal v1.2.1 has no option to omit the copy, so
// unbufferedLog changes the library's private fields.
//
// The library ends a segment when the copy reaches Options.SegmentSize. After emptying the copy, unbufferedLog therefore
// lowers that option to the space that is left in the segment.
type unbufferedLog struct {
	*tidwall.Log
	segmentBytes int
	options      *tidwall.Options // the field opts
	segments     reflect.Value    // the field segments, a slice of pointers to structs
}

// openUnbuffered is like tidwall.Open. The last segment must not be full.
func openUnbuffered(dir string, o *tidwall.Options) (appender, error) {
	log, err := tidwall.Open(dir, o)
	if err != nil {
		return nil, err
	}
	fields := reflect.ValueOf(log).Elem()
	l := &unbufferedLog{
		Log:          log,
		segmentBytes: o.SegmentSize,
		options:      fieldPointer[tidwall.Options](fields, "opts"),
		segments:     fields.FieldByName("segments"),
	}
	if l.options == nil || l.segments.Kind() != reflect.Slice || l.lastCopy() == nil {
		return nil, errors.Join(errors.New("this version of tidwall/wal is not supported: its private fields have changed"), log.Close())
	}

	loaded := l.lastCopy()
	l.options.SegmentSize -= len(*loaded)
	*loaded = nil
	return l, nil
}

// WriteBatch writes a batch. Only its last entry may fill the segment.
func (l *unbufferedLog) WriteBatch(b *tidwall.Batch) error {
	before := l.lastCopy()
	if err := l.Log.WriteBatch(b); err != nil {
		return err
	}
	written := *before
	*before = nil

	after := l.lastCopy()
	if after == before {
		l.options.SegmentSize -= len(written)
	} else {
		l.options.SegmentSize = l.segmentBytes // the batch has filled the segment
	}
	if len(written) <= maxWriteBytes(l.segmentBytes) {
		*after = written[:0] // the next batch reuses the buffer
	}
	return nil
}

// lastCopy returns the buffer in which tidwall/wal collects the records of the last segment.
func (l *unbufferedLog) lastCopy() *[]byte {
	return fieldPointer[[]byte](l.segments.Index(l.segments.Len()-1).Elem(), "ebuf")
}

// fieldPointer returns a pointer to a private field of a struct, or nil if the field is missing or has another type.
func fieldPointer[T any](parent reflect.Value, name string) *T {
	field := parent.FieldByName(name)
	if !field.IsValid() || field.Type() != reflect.TypeFor[T]() {
		return nil
	}
	return (*T)(field.Addr().UnsafePointer())
}
