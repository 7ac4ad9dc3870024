package wal

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// segment describes one segment file. Its entries are first, first+1, … without a gap.
type segment struct {
	first   uint64
	offsets []uint32 // position of the record (length and frame) of entry first+i
	size    int64    // total size of the records
}

// next returns the index after the segment's last entry.
func (s *segment) next() uint64 { return s.first + uint64(len(s.offsets)) }

// end returns the offset at which the record of entry first+i ends.
func (s *segment) end(i int) int64 {
	if i+1 < len(s.offsets) {
		return int64(s.offsets[i+1])
	}
	return s.size
}

const segmentNameLen = 20

func segmentName(first uint64) string { return fmt.Sprintf("%020d", first) }

func segmentPath(dir string, first uint64) string { return filepath.Join(dir, segmentName(first)) }

// listSegments returns the first index of each segment file in a directory, in ascending order. A copy of a segment,
// such as NAME.bak next to NAME, is ignored. Any other suffix is an error: either the segment was renamed, or
// tidwall/wal would mistake the file for one of its own truncations.
func listSegments(dir string) ([]uint64, error) {
	files, err := os.ReadDir(dir) // sorted by name, and so by index
	if err != nil {
		return nil, fmt.Errorf("list segments: %w", err)
	}
	var firsts []uint64
	for _, f := range files {
		name := f.Name()
		startsWithIndex := len(name) >= segmentNameLen && strings.Trim(name[:segmentNameLen], "0123456789") == ""
		if !startsWithIndex {
			continue
		}

		first, err := strconv.ParseUint(name[:segmentNameLen], 10, 64)
		suffix := name[segmentNameLen:]
		isCopy := len(firsts) > 0 && firsts[len(firsts)-1] == first
		isTruncation := strings.HasSuffix(suffix, ".START") || strings.HasSuffix(suffix, ".END")
		if isCopy && !isTruncation {
			continue
		}

		validName := err == nil && first != 0 && suffix == ""
		if !validName || f.IsDir() {
			return nil, &CorruptionError{File: filepath.Join(dir, name), Cause: "unexpected file in the log directory"}
		}
		firsts = append(firsts, first)
	}
	return firsts, nil
}

// segmentScan is the result of reading a segment file.
type segmentScan struct {
	segment
	fileSize  int64
	stopCause string      // why there is no valid record at offset size; empty if the file ends there
	zeroTail  bool        // the file contains only zeros from offset size on
	proof     int64       // offset of a record proving that the invalid bytes were synced, or 0; see checkTail
	last      frameHeader // header of the last valid record, or zero
}

// scanBuffers is the memory that the scans of all segments share.
type scanBuffers struct {
	file  *bufio.Reader
	frame []byte
}

func newScanBuffers() *scanBuffers {
	return &scanBuffers{file: bufio.NewReaderSize(nil, fileBufferBytes)}
}

// scanSegment reads and verifies a segment file, buffering one record at a time. Corruption is reported in the result;
// an error means that the file could not be read.
func scanSegment(dir string, k frameKey, first uint64, buffers *scanBuffers) (segmentScan, error) {
	s := segmentScan{segment: segment{first: first}}
	err := s.scanRest(dir, k, buffers)
	return s, err
}

// scanRest resumes the scan after the last valid record. On a running member, more records may have been written since.
func (s *segmentScan) scanRest(dir string, k frameKey, buffers *scanBuffers) error {
	f, err := os.Open(segmentPath(dir, s.first))
	if err != nil {
		return fmt.Errorf("read segment: %w", err)
	}
	defer f.Close()
	fi, err := f.Stat()
	if err != nil {
		return fmt.Errorf("read segment: %w", err)
	}
	s.fileSize = fi.Size()
	s.stopCause = ""
	s.zeroTail = false

	buffers.file.Reset(io.NewSectionReader(f, s.size, s.fileSize-s.size))
	for s.stopCause == "" && s.size < s.fileSize {
		if buffers.frame, err = s.scanRecord(buffers.file, k, buffers.frame); err != nil {
			return fmt.Errorf("read segment %s: %w", f.Name(), err)
		}
	}

	// The scan has stopped before the end of the file. Find out whether the rest is only preallocated space.
	if s.stopCause != "" {
		rest := io.NewSectionReader(f, s.size, s.fileSize-s.size)
		if s.zeroTail, err = onlyZeros(rest); err != nil {
			return fmt.Errorf("read segment %s: %w", f.Name(), err)
		}
	}
	return nil
}

// onlyZeros reports whether the rest of the input consists of zeros.
func onlyZeros(r io.Reader) (bool, error) {
	buf := make([]byte, len(zeros))
	for {
		n, err := r.Read(buf)
		if !bytes.Equal(buf[:n], zeros[:n]) {
			return false, nil
		}
		if err == io.EOF {
			return true, nil
		}
		if err != nil {
			return false, err
		}
	}
}

// scanRecord reads the next record and either adds it or sets stopCause.
func (s *segmentScan) scanRecord(r *bufio.Reader, k frameKey, buf []byte) ([]byte, error) {
	left := s.fileSize - s.size
	prefix, err := r.Peek(int(min(left, maxPrefixBytes+1)))
	if err != nil {
		return buf, err
	}
	n, width, cause := decodePrefix(prefix)
	if cause != "" {
		s.stopCause = cause
		return buf, nil
	}
	if int64(width+n) > left {
		s.stopCause = "record extends beyond the end of the file"
		return buf, nil
	}
	if s.size > math.MaxUint32 {
		s.stopCause = "file exceeds the maximum segment size"
		return buf, nil
	}

	if _, err := r.Discard(width); err != nil {
		return buf, err
	}
	buf = slices.Grow(buf[:0], n)
	if _, err := io.ReadFull(r, buf[:n]); err != nil {
		return buf, err
	}
	h, cause := decodeFrame(buf[:n], k, s.first, s.size+int64(width), s.next())
	if cause != "" {
		s.stopCause = cause
		return buf, nil
	}

	s.last = h
	s.offsets = append(s.offsets, uint32(s.size))
	s.size += int64(width + n)
	return buf, nil
}

// findSyncProof searches a segment file for a record whose watermark proves that the first invalid byte, at offset
// from, had been synced. It returns the offset of that record.
//
// Only the header is verified. A valid header was written by this log at this position, so its watermark holds even if
// the record's data is corrupt.
func findSyncProof(dir string, key frameKey, first uint64, from int64) (at int64, found bool, err error) {
	f, err := os.Open(segmentPath(dir, first))
	if err != nil {
		return 0, false, fmt.Errorf("search segment: %w", err)
	}
	defer f.Close()

	window := make([]byte, fileBufferBytes)
	windowStart := from
	for {
		n, err := f.ReadAt(window, windowStart)
		if err != nil && err != io.EOF {
			return 0, false, fmt.Errorf("search segment: %w", err)
		}

		// The record boundaries after the damage are unknown, so try each magic string that a whole header can follow.
		lastHeaderStart := n - frameHeaderBytes
		for i := 0; i <= lastHeaderStart; i++ {
			distance := bytes.Index(window[i:lastHeaderStart+len(frameMagic)], []byte(frameMagic))
			if distance < 0 {
				break
			}
			i += distance
			offset := windowStart + int64(i)
			header, cause := decodeFrameHeader(window[i:i+frameHeaderBytes], key, first, offset)
			if cause == "" && header.durable.covers(first, from) {
				return offset, true, nil
			}
		}

		if n < len(window) {
			return 0, false, nil // the end of the file
		}
		// The windows overlap, so that a header that spans two of them is not missed.
		windowStart += int64(lastHeaderStart + 1)
	}
}

// checkTail sets s.proof if a later record proves that the bytes after the last valid record were synced. On a running
// member, newly written records would look like such proof, so checkTail resumes the scan until it finds no new
// records.
func (s *segmentScan) checkTail(dir string, k frameKey, buffers *scanBuffers) error {
	for s.stopCause != "" {
		validBytes := s.size
		proofOffset, found, err := findSyncProof(dir, k, s.first, validBytes)
		if err != nil {
			return err
		}
		if err := s.scanRest(dir, k, buffers); err != nil {
			return err
		}
		if s.size != validBytes {
			continue // the member has written more records
		}

		if found && s.stopCause != "" {
			s.proof = proofOffset
		}
		return nil
	}
	return nil
}

// rangeOf returns the position of the record of entry first+i, and of the following records that end within
// maxBytes of its start. A part of a record would have to be read again.
func (s *segment) rangeOf(i int, maxBytes int64, truncations uint64) diskRange {
	start := int64(s.offsets[i])
	last := i
	for last+1 < len(s.offsets) && s.end(last+1)-start <= maxBytes {
		last++
	}
	return diskRange{truncations: truncations, segment: s.first, off: start, end: s.end(last)}
}
