package etcdfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"math"
	"math/bits"
)

// The layout of a bbolt file, version 2, as in bbolt's package internal/common. Numbers are in the byte order of the machine
// that wrote the file, and only little-endian files are supported.
const (
	boltMagic   = 0xED0CDAED
	boltVersion = 2

	flagBranchPage   = 1
	flagLeafPage     = 2
	flagMetaPage     = 4
	flagFreelistPage = 16
	flagBucket       = 1 // of a leaf element

	minPageBytes = 1 << 10
	maxPageBytes = 64 << 10
	// maxDepth is far more than the depth of any real tree.
	maxDepth = 64
)

type pageHeader struct {
	ID           uint64
	Flags, Count uint16
	Overflow     uint32 // the number of further pages that the contents occupy
}

// metaPage is the start of the first two pages. The valid one with the higher TxID is current.
type metaPage struct {
	Header                           pageHeader
	Magic, Version, PageBytes, Flags uint32
	Root                             bucketHeader
	Freelist, Pages, TxID            uint64
	Checksum                         uint64 // FNV-1a of the fields from Magic on
}

// bucketHeader is the value of a bucket's element. If Page is 0, the bucket's only page follows in the same value.
type bucketHeader struct{ Page, Sequence uint64 }

// The elements follow the header of their page. Offset is the distance from the element to its key.
type (
	branchElement struct {
		Offset, KeyBytes uint32
		Page             uint64
	}
	leafElement struct{ Flags, Offset, KeyBytes, ValueBytes uint32 }
)

var (
	headerBytes  = binary.Size(pageHeader{})
	metaBytes    = binary.Size(metaPage{})
	elementBytes = binary.Size(leafElement{})
)

// decodeAt decodes a structure that starts at an offset of b.
func decodeAt[T any](b []byte, offset int) (value T, err error) {
	if _, err := binary.Decode(b[min(offset, len(b)):], binary.LittleEndian, &value); err != nil {
		return value, errors.New("a page is too short for its contents")
	}
	return value, nil
}

// HeaderBytes is how much of the start of a file [IsDatabase] and [DeclaredBytes] need.
const HeaderBytes = 2 * maxPageBytes

// IsDatabase reports whether a file begins like a bbolt database, even if its first page is torn.
func IsDatabase(file io.ReaderAt) bool {
	hasMagic := func(offset int, magic []byte) bool {
		b := make([]byte, len(magic))
		_, err := file.ReadAt(b, int64(offset))
		return err == nil && bytes.Equal(b, magic)
	}
	if hasMagic(headerBytes, binary.LittleEndian.AppendUint32(nil, boltMagic)) {
		return true
	}
	// In one of Holdfast's archives, a stored value could imitate the second page.
	const gzipMagic, tarMagic, tarMagicOffset = "\x1f\x8b\x08", "ustar", 257
	if hasMagic(0, []byte(gzipMagic)) || hasMagic(tarMagicOffset, []byte(tarMagic)) {
		return false
	}
	_, _, err := currentMeta(file)
	return err == nil
}

// DeclaredBytes returns the size of the pages that a database uses according to its header. The file may be larger.
func DeclaredBytes(file io.ReaderAt) (uint64, error) {
	meta, _, err := currentMeta(file)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return min(meta.Pages, math.MaxInt64/maxPageBytes) * uint64(meta.PageBytes), nil
}

// boltReader reads the buckets of an untrusted bbolt file. It reads each byte at most once, so its time and memory are
// bounded by the size of the file.
type boltReader struct {
	file    io.ReaderAt
	meta    metaPage
	torn    bool              // the other header page is invalid, and may have been newer than meta
	visited []bool            // by page
	buckets map[string][]byte // the value of each top-level bucket
}

func openBolt(file io.ReaderAt, size int64) (*boltReader, error) {
	meta, torn, err := currentMeta(file)
	if err != nil {
		return nil, err
	}
	if meta.Pages > uint64(size)/uint64(meta.PageBytes) {
		return nil, errors.New("the file is truncated")
	}

	r := &boltReader{file: file, meta: meta, torn: torn, visited: make([]bool, meta.Pages), buckets: map[string][]byte{}}
	root := walk{reader: r, wantFlags: flagBucket, visit: func(name, value []byte) error {
		r.buckets[string(name)] = value
		return nil
	}}
	return r, root.page(meta.Root.Page, 0)
}

// currentMeta returns the newer of the two header pages. A crash can tear the one that is being written, in which case
// the other one applies, and torn is set.
func currentMeta(file io.ReaderAt) (meta metaPage, torn bool, _ error) {
	first, firstErr := readMeta(file, 0)
	if firstErr == nil {
		second, err := readMeta(file, int64(first.PageBytes))
		if err == nil && second.TxID > first.TxID {
			return second, false, nil
		}
		return first, err != nil, nil
	}
	// The position of the second page was recorded in the first.
	for pageBytes := uint32(minPageBytes); pageBytes <= maxPageBytes; pageBytes *= 2 {
		if second, err := readMeta(file, int64(pageBytes)); err == nil && second.PageBytes == pageBytes {
			return second, true, nil
		}
	}
	return metaPage{}, false, firstErr
}

func readMeta(file io.ReaderAt, offset int64) (metaPage, error) {
	b := make([]byte, metaBytes)
	if _, err := file.ReadAt(b, offset); err != nil {
		return metaPage{}, fmt.Errorf("read the header: %w", err)
	}
	meta, err := decodeAt[metaPage](b, 0)
	validSize := meta.PageBytes >= minPageBytes && meta.PageBytes <= maxPageBytes && bits.OnesCount32(meta.PageBytes) == 1
	if err != nil || meta.Magic != boltMagic || meta.Version != boltVersion || meta.Checksum != metaChecksum(b) || !validSize {
		return metaPage{}, errors.New("invalid header")
	}
	return meta, nil
}

// metaChecksum returns the Checksum of an encoded metaPage.
func metaChecksum(b []byte) uint64 {
	sum := fnv.New64a()
	sum.Write(b[headerBytes : metaBytes-numberBytes])
	return sum.Sum64()
}

// each calls visit for the keys of a bucket in order. A missing bucket is empty. Each bucket can be read only once.
func (r *boltReader) each(bucket string, visit func(key, value []byte) error) error {
	value, ok := r.buckets[bucket]
	if !ok {
		return nil
	}
	w := walk{reader: r, visit: visit}
	header, err := decodeAt[bucketHeader](value, 0)
	switch {
	case err != nil:
	case header.Page == 0:
		err = w.elements(value[binary.Size(header):], 0)
	default:
		err = w.page(header.Page, 0)
	}
	if err != nil {
		return fmt.Errorf("bucket %s: %w", bucket, err)
	}
	return nil
}

// readPage returns a page with its overflow pages.
func (r *boltReader) readPage(id uint64) ([]byte, error) {
	first, err := r.readPages(id, 1)
	if err != nil {
		return nil, err
	}
	header, err := decodeAt[pageHeader](first, 0)
	if err != nil || header.ID != id {
		return nil, fmt.Errorf("page %d has the wrong ID", id)
	}
	rest, err := r.readPages(id+1, uint64(header.Overflow))
	return append(first, rest...), err
}

// readPages returns consecutive pages, none of which may have been read before.
func (r *boltReader) readPages(first, count uint64) ([]byte, error) {
	if first > r.meta.Pages || count > r.meta.Pages-first {
		return nil, fmt.Errorf("page %d is beyond the end of the database", first)
	}
	for id := first; id < first+count; id++ {
		if r.visited[id] {
			return nil, fmt.Errorf("page %d is used twice", id)
		}
		r.visited[id] = true
	}
	pageBytes := uint64(r.meta.PageBytes)
	b := make([]byte, count*pageBytes)
	if n, err := r.file.ReadAt(b, int64(first*pageBytes)); n < len(b) {
		return nil, fmt.Errorf("read page %d: %w", first, err)
	}
	return b, nil
}

// walk is a traversal of one bucket.
type walk struct {
	reader    *boltReader
	wantFlags uint32 // of every leaf element
	visit     func(key, value []byte) error
	lastKey   []byte
}

func (w *walk) page(id uint64, depth int) error {
	if depth > maxDepth {
		return errors.New("the tree is too deep")
	}
	page, err := w.reader.readPage(id)
	if err != nil {
		return err
	}
	return w.elements(page, depth)
}

func (w *walk) elements(page []byte, depth int) error {
	header, err := decodeAt[pageHeader](page, 0)
	switch {
	case err != nil:
		return err
	case header.Flags == flagBranchPage:
		return w.branch(page, int(header.Count), depth)
	case header.Flags == flagLeafPage:
		return w.leaf(page, int(header.Count))
	}
	return fmt.Errorf("page %d has the wrong type", header.ID)
}

func (w *walk) branch(page []byte, count, depth int) error {
	for i := range count {
		child, err := decodeAt[branchElement](page, headerBytes+i*elementBytes)
		if err != nil {
			return err
		}
		if err := w.page(child.Page, depth+1); err != nil {
			return err
		}
	}
	return nil
}

func (w *walk) leaf(page []byte, count int) error {
	var end uint64 // of the previous value; overlapping values could multiply the size of the file
	for i := range count {
		offset := headerBytes + i*elementBytes
		element, err := decodeAt[leafElement](page, offset)
		if err != nil {
			return err
		}
		keyStart := uint64(offset) + uint64(element.Offset)
		valueStart := keyStart + uint64(element.KeyBytes)
		overlaps := keyStart < end
		end = valueStart + uint64(element.ValueBytes)
		if overlaps || end > uint64(len(page)) || element.Flags != w.wantFlags {
			return errors.New("a page has an invalid element")
		}

		key := page[keyStart:valueStart]
		if bytes.Compare(key, w.lastKey) <= 0 {
			return errors.New("the keys are out of order")
		}
		w.lastKey = key
		if err := w.visit(key, page[valueStart:end]); err != nil {
			return err
		}
	}
	return nil
}
