package etcdfile

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
)

const (
	// writtenPageBytes is the page size of a new file. bbolt reads it from the file, so it need not be the machine's.
	writtenPageBytes = 4 << 10
	// minElements is the minimum number of children of a branch, even if they overflow the page. bbolt panics if it
	// rebalances an only child. The same minimum applies to the records of every leaf but the last.
	minElements = 2

	// A file starts with the header pages and the list of free pages.
	headerPages   = 2
	freelistPage  = headerPages
	firstDataPage = freelistPage + 1
)

var zeros [writtenPageBytes]byte

// bucketFunc adds the records of a bucket in ascending order of their keys. It must add the same records on every call.
type bucketFunc func(*bucketWriter) error

// writeBolt writes a bbolt file with the given buckets from start to end. The header comes first but refers to the last
// page, so the pages are generated twice: to count them, and to write them.
func writeBolt(ctx context.Context, w io.Writer, buckets map[string]bucketFunc) error {
	counted := &boltWriter{ctx: ctx, w: io.Discard, nextPage: firstDataPage}
	root, err := counted.writeBuckets(buckets)
	if err != nil {
		return err
	}

	file := &boltWriter{ctx: ctx, w: w}
	if err := file.writeStart(root, counted.nextPage); err != nil {
		return err
	}
	writtenRoot, err := file.writeBuckets(buckets)
	if err == nil && (writtenRoot != root || file.nextPage != counted.nextPage) {
		return errors.New("the records changed while they were written")
	}
	return err
}

// boltWriter writes consecutive pages. Children precede their parent.
type boltWriter struct {
	ctx      context.Context
	w        io.Writer
	nextPage uint64
}

// encode returns the bytes of a fixed-size structure, or of a slice of them.
func encode(structure any) []byte {
	b, _ := binary.Append(nil, binary.LittleEndian, structure) // fails only for other types
	return b
}

// writePage writes a page with count elements, and as many overflow pages as its contents need. It returns the page's ID.
func (f *boltWriter) writePage(flags uint16, count int, contents ...[]byte) (uint64, error) {
	if err := f.ctx.Err(); err != nil {
		return 0, err
	}
	size := headerBytes
	for _, part := range contents {
		size += len(part)
	}
	overflow := (size - 1) / writtenPageBytes
	header := pageHeader{ID: f.nextPage, Flags: flags, Count: uint16(count), Overflow: uint32(overflow)}
	padding := zeros[:(overflow+1)*writtenPageBytes-size]
	for _, part := range slices.Concat([][]byte{encode(header)}, contents, [][]byte{padding}) {
		if _, err := f.w.Write(part); err != nil {
			return 0, err
		}
	}
	f.nextPage += uint64(overflow) + 1
	return header.ID, nil
}

// writeStart writes the pages before firstDataPage. Both header pages describe the same tree, and no page is free.
func (f *boltWriter) writeStart(root, pages uint64) error {
	for txID := range uint64(headerPages) {
		meta := metaPage{
			Magic:     boltMagic,
			Version:   boltVersion,
			PageBytes: writtenPageBytes,
			Root:      bucketHeader{Page: root},
			Freelist:  freelistPage,
			Pages:     pages,
			TxID:      txID,
		}
		meta.Checksum = metaChecksum(encode(meta))
		if _, err := f.writePage(flagMetaPage, 0, encode(meta)[headerBytes:]); err != nil {
			return err
		}
	}
	_, err := f.writePage(flagFreelistPage, 0)
	return err
}

// writeBuckets writes the buckets and the tree that lists them. It returns the root page of that tree.
func (f *boltWriter) writeBuckets(buckets map[string]bucketFunc) (uint64, error) {
	return f.writeTree(flagBucket, func(list *bucketWriter) error {
		for _, name := range slices.Sorted(maps.Keys(buckets)) {
			root, err := f.writeTree(0, buckets[name])
			if err != nil {
				return fmt.Errorf("bucket %s: %w", name, err)
			}
			if err := list.put([]byte(name), encode(bucketHeader{Page: root})); err != nil {
				return err
			}
		}
		return nil
	})
}

// writeTree writes a B+ tree whose leaf elements have the given flags, and returns its root page.
func (f *boltWriter) writeTree(flags uint32, fill bucketFunc) (uint64, error) {
	b := &bucketWriter{file: f, flags: flags}
	if err := fill(b); err != nil {
		return 0, err
	}
	err := b.writeLeaf() // an empty tree has one too
	level := b.leaves
	for err == nil && len(level) > 1 {
		level, err = f.writeBranches(level)
	}
	if err != nil {
		return 0, err
	}
	return level[0].page, nil
}

// subtree is a page that has been written, and the lowest key below it.
type subtree struct {
	key  []byte
	page uint64
}

// writeBranches writes the level above children.
func (f *boltWriter) writeBranches(children []subtree) (parents []subtree, _ error) {
	for len(children) > 0 {
		count := branchLength(children)
		var elements []branchElement
		var keys []byte
		for i, child := range children[:count] {
			offset := (count-i)*elementBytes + len(keys)
			elements = append(elements, branchElement{Offset: uint32(offset), KeyBytes: uint32(len(child.key)), Page: child.page})
			keys = append(keys, child.key...)
		}
		page, err := f.writePage(flagBranchPage, count, encode(elements), keys)
		if err != nil {
			return nil, err
		}
		parents = append(parents, subtree{key: children[0].key, page: page})
		children = children[count:]
	}
	return parents, nil
}

// branchLength returns how many of the children go into the next branch page. It never leaves too few for the last one.
func branchLength(children []subtree) int {
	size := headerBytes
	for i, child := range children {
		size += elementBytes + len(child.key)
		if size > writtenPageBytes && i >= minElements && len(children)-i >= minElements {
			return i
		}
	}
	return len(children)
}

// bucketWriter writes the leaves of a tree.
type bucketWriter struct {
	file    *boltWriter
	flags   uint32 // of every leaf element
	lastKey []byte
	leaves  []subtree
	message []byte // reused by putMessage

	// The leaf that is being filled. Until it is written, the offsets of its elements are relative to data.
	elements []leafElement
	data     []byte
}

// put adds a copy of a record. Its key must not be empty, and must be greater than the previous one.
func (b *bucketWriter) put(key, value []byte) error {
	if bytes.Compare(key, b.lastKey) <= 0 {
		return fmt.Errorf("the key %.40q is out of order", key)
	}
	b.lastKey = append(b.lastKey[:0], key...)

	size := headerBytes + (len(b.elements)+1)*elementBytes + len(b.data) + len(key) + len(value)
	if size > writtenPageBytes && len(b.elements) >= minElements {
		if err := b.writeLeaf(); err != nil {
			return err
		}
	}
	b.elements = append(b.elements, leafElement{
		Flags:      b.flags,
		Offset:     uint32(len(b.data)),
		KeyBytes:   uint32(len(key)),
		ValueBytes: uint32(len(value)),
	})
	b.data = append(b.data, key...)
	b.data = append(b.data, value...)
	return nil
}

// putMessage is like put, for a value that is a protocol buffer.
func (b *bucketWriter) putMessage(key []byte, message proto.Message) (err error) {
	b.message, err = proto.MarshalOptions{}.MarshalAppend(b.message[:0], message)
	if err != nil {
		return err
	}
	return b.put(key, b.message)
}

// writeLeaf writes the leaf that is being filled, and starts the next.
func (b *bucketWriter) writeLeaf() error {
	var firstKey []byte
	if len(b.elements) > 0 {
		firstKey = bytes.Clone(b.data[:b.elements[0].KeyBytes])
	}
	for i := range b.elements {
		b.elements[i].Offset += uint32((len(b.elements) - i) * elementBytes)
	}
	page, err := b.file.writePage(flagLeafPage, len(b.elements), encode(b.elements), b.data)
	if err != nil {
		return err
	}
	b.leaves = append(b.leaves, subtree{key: firstKey, page: page})
	b.elements = b.elements[:0]
	b.data = b.data[:0]
	return nil
}
