package wal

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"time"

	"github.com/hashicorp/raft"
)

// Terminology:
//
//   - An entry is a raft.Log.
//   - A frame is an encoded entry: a frame header, then the entry's Data, then its Extensions.
//   - A record is what tidwall/wal writes: the length of a frame (uvarint), then the frame.
//   - A segment is a file of records.
//
// docs/internals/formats.md describes the layout.
const (
	frameMagic       = "HFR\x01" // the last byte is the version
	frameHeaderBytes = 88
	// maxFrameBytes bounds a frame, and maxPrefixBytes its length prefix.
	maxFrameBytes  = frameHeaderBytes + MaxEntryDataBytes
	maxPrefixBytes = 4
)

// Every frame, and every file that is not a segment or a snapshot's state, starts with a 4-byte magic string and a
// 4-byte checksum.
const (
	checksumOffset = 4
	checksumEnd    = 8
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// saltBytes is the length of the random salt that each log has.
const saltBytes = 16

// frameKey seeds all checksums of one log. It is derived from the log's random salt, so that a client's value, a record
// of another log or a stale disk block cannot be mistaken for a record of this log.
type frameKey uint32

func newFrameKey(salt [saltBytes]byte) frameKey {
	return frameKey(crc32.Checksum(salt[:], castagnoli))
}

// bodySum returns the checksum of an entry's Data and Extensions.
func (k frameKey) bodySum(data, ext []byte) uint32 {
	return crc32.Update(crc32.Update(uint32(k), castagnoli, data), castagnoli, ext)
}

// headerSum returns the checksum of a frame header, excluding the checksum field itself. It covers the body checksum
// and the frame's position, so the same bytes are invalid anywhere else in the log.
func (k frameKey) headerSum(hdr []byte, segment uint64, pos int64) uint32 {
	var place [16]byte
	binary.LittleEndian.PutUint64(place[:], segment)
	binary.LittleEndian.PutUint64(place[8:], uint64(pos))
	sum := crc32.Update(uint32(k), castagnoli, place[:])
	sum = crc32.Update(sum, castagnoli, hdr[:checksumOffset])
	return crc32.Update(sum, castagnoli, hdr[checksumEnd:frameHeaderBytes])
}

type frameHeader struct {
	index, term uint64
	storeCall   uint64 // sequence number of the StoreLogs call that wrote the frame
	typ         raft.LogType
	at          time.Time
	durable     watermark // what was durable when this record was written
	commitLag   uint32    // see commitLag
	dataLen     uint32
	extLen      uint32
	bodySum     uint32
}

func (h frameHeader) frameLen() int { return frameHeaderBytes + int(h.dataLen) + int(h.extLen) }

// entry returns the entry in a frame. Its slices share the frame's memory.
func (h frameHeader) entry(frame []byte) raft.Log {
	e := raft.Log{Index: h.index, Term: h.term, Type: h.typ, AppendedAt: h.at}
	body := frame[frameHeaderBytes:]
	if h.dataLen > 0 {
		e.Data = body[:h.dataLen:h.dataLen]
	}
	if h.extLen > 0 {
		e.Extensions = body[h.dataLen:]
	}
	return e
}

// appendFrame appends the frame of e to dst: a checksummed header, and then the entry's data. segment and pos are the
// segment and the offset at which the frame will be stored; the checksum is valid only there. storeCall, durable and
// commitLag are stored in the header; see frameHeader.
func appendFrame(
	dst []byte,
	k frameKey,
	segment uint64,
	pos int64,
	e *raft.Log,
	storeCall uint64,
	durable watermark,
	commitLag uint32,
) []byte {
	start := len(dst)
	le := binary.LittleEndian
	dst = append(dst, frameMagic...)
	dst = le.AppendUint32(dst, 0) // checksum of the header, set below
	dst = le.AppendUint32(dst, k.bodySum(e.Data, e.Extensions))
	dst = le.AppendUint32(dst, uint32(len(e.Data)))
	dst = le.AppendUint32(dst, uint32(len(e.Extensions)))
	dst = append(dst, byte(e.Type))
	dst = append(dst, 0, 0, 0) // padding
	dst = le.AppendUint64(dst, e.Index)
	dst = le.AppendUint64(dst, e.Term)
	dst = le.AppendUint64(dst, storeCall)
	dst = le.AppendUint64(dst, uint64(e.AppendedAt.Unix()))
	dst = le.AppendUint32(dst, uint32(e.AppendedAt.Nanosecond()))
	dst = le.AppendUint32(dst, commitLag)
	dst = le.AppendUint64(dst, durable.index)
	dst = le.AppendUint64(dst, durable.segment)
	dst = le.AppendUint64(dst, uint64(durable.offset))

	hdr := dst[start : start+frameHeaderBytes]
	le.PutUint32(hdr[checksumOffset:], k.headerSum(hdr, segment, pos))

	dst = append(dst, e.Data...)
	return append(dst, e.Extensions...)
}

// decodeFrameHeader verifies and decodes the header of a frame at offset pos of a segment. A valid header proves that
// this log wrote it at this position. The returned cause is empty unless the header is invalid.
func decodeFrameHeader(b []byte, k frameKey, segment uint64, pos int64) (frameHeader, string) {
	if len(b) < frameHeaderBytes {
		return frameHeader{}, "record header is truncated"
	}
	if string(b[:len(frameMagic)]) != frameMagic {
		return frameHeader{}, "no valid record starts at this offset"
	}
	le := binary.LittleEndian
	if le.Uint32(b[4:]) != k.headerSum(b, segment, pos) {
		return frameHeader{}, "record header checksum mismatch"
	}
	h := frameHeader{
		bodySum:   le.Uint32(b[8:]),
		dataLen:   le.Uint32(b[12:]),
		extLen:    le.Uint32(b[16:]),
		typ:       raft.LogType(b[20]),
		index:     le.Uint64(b[24:]),
		term:      le.Uint64(b[32:]),
		storeCall: le.Uint64(b[40:]),
		at:        time.Unix(int64(le.Uint64(b[48:])), int64(le.Uint32(b[56:]))).UTC(),

		commitLag: le.Uint32(b[60:]),
		durable: watermark{
			index:   le.Uint64(b[64:]),
			segment: le.Uint64(b[72:]),
			offset:  int64(le.Uint64(b[80:])),
		},
	}
	switch {
	case uint64(h.dataLen)+uint64(h.extLen) > MaxEntryDataBytes:
		return frameHeader{}, "record exceeds the maximum entry size"
	case h.index < segment:
		return frameHeader{}, fmt.Sprintf("record has index %d, but the file starts at %d", h.index, segment)
	case h.durable.covers(segment, pos) || h.durable.index >= h.index:
		// A record cannot have been synced before it was written.
		return frameHeader{}, "record has an invalid sync position"
	}
	return h, ""
}

// decodeFrame verifies a complete frame at offset pos of a segment, which must hold the entry with the given index. It
// returns the header, or else a description of what is wrong with the frame.
func decodeFrame(frame []byte, k frameKey, segment uint64, pos int64, index uint64) (frameHeader, string) {
	h, cause := decodeFrameHeader(frame, k, segment, pos)
	switch {
	case cause != "":
		return frameHeader{}, cause
	case h.frameLen() != len(frame):
		return frameHeader{}, fmt.Sprintf("record is %d bytes long, but its header specifies %d", len(frame), h.frameLen())
	case h.index != index:
		return frameHeader{}, fmt.Sprintf("record has index %d, expected %d", h.index, index)
	}
	body := frame[frameHeaderBytes:]
	if k.bodySum(body[:h.dataLen], body[h.dataLen:]) != h.bodySum {
		return frameHeader{}, "record data checksum mismatch"
	}
	return h, ""
}

// decodePrefix decodes a frame's length prefix, and also returns the width of the prefix. It accepts only the shortest
// encoding of a plausible length, because tidwall/wal would read a zero byte as an empty record. cause describes an
// invalid prefix, and is empty otherwise.
func decodePrefix(b []byte) (frameLen, width int, cause string) {
	// Read one byte more than a valid prefix can have, to tell an overlong prefix from a truncated one.
	length, width := binary.Uvarint(b[:min(len(b), maxPrefixBytes+1)])
	decoded := width > 0
	switch {
	case !decoded && len(b) <= maxPrefixBytes:
		return 0, 0, "record length is truncated"
	case !decoded || length > maxFrameBytes:
		return 0, 0, "record exceeds the maximum entry size"
	case length < frameHeaderBytes:
		return 0, 0, fmt.Sprintf("record of %d bytes is too short", length)
	case width != prefixLen(int(length)):
		return 0, 0, "record length is not minimally encoded"
	}
	return int(length), width, ""
}

// prefixLen returns the width of the length prefix for a frame of n bytes.
func prefixLen(n int) int {
	w := 1
	for ; n >= 0x80; n >>= 7 {
		w++
	}
	return w
}

// commitLag encodes the commit index as index - commit + 1, so 1 means that the entry itself is committed. It returns 0
// (unknown) if commit is 0 or the result overflows.
func commitLag(index, commit uint64) uint32 {
	n := index - min(index, commit) + 1
	if commit == 0 || n > math.MaxUint32 {
		return 0
	}
	return uint32(n)
}

// committed returns the commit index that is stored in a record, or 0.
func (h frameHeader) committed() uint64 {
	if h.commitLag == 0 {
		return 0
	}
	return h.index - min(h.index, uint64(h.commitLag)-1)
}
