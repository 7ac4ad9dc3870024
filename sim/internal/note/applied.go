package note

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"
)

// Applied describes a log entry that a member has applied. It is the serializable form of node.AppliedState.
type Applied struct {
	Index, Term uint64
	Hash        uint64
	StoreIndex  uint64
	Now         uint64
	Session     uint64 // term of the clock session
	Quota       uint64 // in bytes; 0 means no quota
	Restored    bool
	Events      []*tree.Event
	Swapped     *kernel.Swapped
	Entry       []byte
	Results     []Result // one per command in Entry
}

// Result holds a command's error code and the store index of its event. Each is 0 if absent.
type Result struct{ Code, EventIndex uint64 }

// ResultsOf summarizes the results of commands.
func ResultsOf(results []kernel.Result) []Result {
	list := make([]Result, len(results))
	for i, r := range results {
		if r.Err != nil {
			list[i].Code = uint64(r.Err.Code)
		} else if r.Event != nil {
			list[i].EventIndex = uint64(r.Event.Index)
		}
	}
	return list
}

// Tags that follow the hash in an encoded Applied.
const (
	plain     = iota // followed by events
	restored         // no payload
	swapped          // followed by a kernel.Swapped and events
	limited          // followed by the quota and another tag
	withEntry        // followed by the results, the entry and another tag
)

// Flags of an encoded kernel.Swapped.
const (
	overwrites = 1 << iota
	includesLeased
)

// ErrMalformed is wrapped by errors about a commit note that cannot be decoded.
var ErrMalformed = errors.New("malformed note")

// AppendApplied appends the encoding of a to b and returns the extended buffer.
func AppendApplied(b []byte, a *Applied) []byte {
	for _, v := range [...]uint64{a.Index, a.Term, a.StoreIndex, a.Now, a.Session} {
		b = binary.AppendUvarint(b, v)
	}
	b = binary.LittleEndian.AppendUint64(b, a.Hash)
	if len(a.Entry) > 0 {
		b = binary.AppendUvarint(binary.AppendUvarint(append(b, withEntry), uint64(len(a.Results))), uint64(len(a.Entry)))
		for _, r := range a.Results {
			b = binary.AppendUvarint(binary.AppendUvarint(b, r.Code), r.EventIndex)
		}
		b = append(b, a.Entry...)
	}
	if a.Quota != 0 {
		b = binary.AppendUvarint(append(b, limited), a.Quota)
	}
	switch {
	case a.Restored:
		b = append(b, restored)
	case a.Swapped != nil:
		b = append(b, swapped)
		flags := uint64(0)
		if a.Swapped.Overwrite {
			flags |= overwrites
		}
		if a.Swapped.IncludeLeased {
			flags |= includesLeased
		}
		for _, v := range [...]uint64{
			uint64(a.Swapped.Index), uint64(a.Swapped.From), uint64(a.Swapped.FromTime), flags,
			uint64(len(a.Swapped.Table)),
		} {
			b = binary.AppendUvarint(b, v)
		}
		b = append(b, a.Swapped.Table...)
	default:
		b = append(b, plain)
	}
	for _, e := range a.Events {
		at := len(b)
		b = tree.AppendEvent(append(b, 0, 0, 0, 0), e)
		binary.LittleEndian.PutUint32(b[at:], uint32(len(b)-at-4))
	}
	return b
}

// DecodeApplied decodes the output of [AppendApplied]. Errors wrap ErrMalformed.
func DecodeApplied(b []byte) (*Applied, error) {
	a := &Applied{}
	b, err := numbers(b, &a.Index, &a.Term, &a.StoreIndex, &a.Now, &a.Session)
	if err != nil {
		return nil, err
	}
	if len(b) < 9 {
		return nil, fmt.Errorf("%w: truncated hash", ErrMalformed)
	}
	a.Hash = binary.LittleEndian.Uint64(b)
	b = b[8:]
	if b[0] == withEntry {
		if b, err = a.decodeEntry(b[1:]); err != nil {
			return nil, err
		}
	}
	if b[0] == limited {
		b, err = numbers(b[1:], &a.Quota)
		if err != nil || len(b) == 0 {
			return nil, fmt.Errorf("%w: truncated quota", ErrMalformed)
		}
	}
	kind := b[0]
	a.Restored = kind == restored
	b = b[1:]
	if kind == swapped {
		var index, from, at, flags, length uint64
		if b, err = numbers(b, &index, &from, &at, &flags, &length); err != nil {
			return nil, err
		}
		if length > uint64(len(b)) {
			return nil, fmt.Errorf("%w: truncated table name", ErrMalformed)
		}
		a.Swapped = &kernel.Swapped{
			Index:         tree.Index(index),
			From:          tree.Index(from),
			FromTime:      clustertime.Time(at),
			Overwrite:     flags&overwrites != 0,
			IncludeLeased: flags&includesLeased != 0,
			Table:         string(b[:length]),
		}
		b = b[length:]
	}
	for len(b) > 0 {
		if len(b) < 4 || uint64(binary.LittleEndian.Uint32(b)) > uint64(len(b)-4) {
			return nil, fmt.Errorf("%w: truncated event", ErrMalformed)
		}
		size := int(binary.LittleEndian.Uint32(b))
		e, err := tree.DecodeEvent(b[4 : 4+size])
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
		}
		a.Events = append(a.Events, e)
		b = b[4+size:]
	}
	return a, nil
}

// decodeEntry decodes the results and the entry, and returns the remaining bytes, which must not be empty.
func (a *Applied) decodeEntry(b []byte) ([]byte, error) {
	var results, length uint64
	b, err := numbers(b, &results, &length)
	for ; results > 0 && err == nil; results-- {
		var r Result
		b, err = numbers(b, &r.Code, &r.EventIndex)
		a.Results = append(a.Results, r)
	}
	if err != nil || length >= uint64(len(b)) {
		return nil, fmt.Errorf("%w: truncated entry", ErrMalformed)
	}
	a.Entry = bytes.Clone(b[:length])
	return b[length:], nil
}

// numbers decodes a uvarint into each element of to and returns the remaining bytes.
func numbers(b []byte, to ...*uint64) ([]byte, error) {
	for _, v := range to {
		n, size := binary.Uvarint(b)
		if size <= 0 {
			return nil, fmt.Errorf("%w: truncated number", ErrMalformed)
		}
		*v = n
		b = b[size:]
	}
	return b, nil
}
