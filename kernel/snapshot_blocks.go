package kernel

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"holdfast/kernel/internal/wire"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// The header of a block consists of the length and the checksum of its body.
const (
	blockHeaderBytes    = 8
	blockChecksumOffset = 4
)

// blockWriter groups records into checksummed blocks. After the first error it writes nothing.
type blockWriter struct {
	w   io.Writer
	buf []byte // space for the header, then the records
	n   int64
	err error
}

// raw writes b without a block header, unless an earlier write has failed.
func (bw *blockWriter) raw(b []byte) {
	if bw.err == nil {
		var n int
		n, bw.err = bw.w.Write(b)
		bw.n += int64(n)
	}
}

// record appends a record. A record that is larger than a block gets its own block.
func (bw *blockWriter) record(b []byte) {
	if len(bw.buf) > blockHeaderBytes && !fitsInBlock(len(bw.buf)-blockHeaderBytes, len(b)) {
		bw.flush()
	}
	if len(bw.buf) == 0 {
		bw.buf = append(bw.buf, make([]byte, blockHeaderBytes)...)
	}
	bw.buf = append(binary.AppendUvarint(bw.buf, uint64(len(b))), b...)
}

// flush writes the header and the records in a single call.
func (bw *blockWriter) flush() {
	body := bw.buf[blockHeaderBytes:]
	binary.BigEndian.PutUint32(bw.buf, uint32(len(body)))
	binary.BigEndian.PutUint32(bw.buf[blockChecksumOffset:], crc32.Checksum(body, castagnoli))
	bw.raw(bw.buf)
	bw.buf = bw.buf[:0]
}

// blockSizer computes how many bytes a blockWriter would write.
type blockSizer struct {
	n    int64
	body int // bytes of records in the current block
}

func (bs *blockSizer) record(b []byte) { bs.add(len(b)) }

// add counts a record of size bytes with its length prefix, and a block header if the record starts a new block.
func (bs *blockSizer) add(size int) {
	if bs.body > 0 && !fitsInBlock(bs.body, size) {
		bs.body = 0
	}
	if bs.body == 0 {
		bs.n += blockHeaderBytes
	}
	size += wire.UvarintSize(uint64(size))
	bs.body += size
	bs.n += int64(size)
}

// fitsInBlock reports whether a block with body bytes of records has space for another one of size
// bytes.
func fitsInBlock(body, size int) bool { return body+size+binary.MaxVarintLen32 <= snapshotBlockBytes }

// blockReader verifies blocks and returns their records.
type blockReader struct {
	r     io.Reader
	start int64 // offset of the current block in the snapshot
	end   int64 // offset of the next block
	buf   []byte
	rest  []byte // unread records of the current block
}

// readHeader reads the magic string and the version byte that start a snapshot. Only the current version is accepted.
func (br *blockReader) readHeader() error {
	header := make([]byte, len(snapshotMagic)+1)
	if _, err := io.ReadFull(br.r, header); err != nil {
		return fmt.Errorf("header: %w", orMalformed(err))
	}

	version := header[len(snapshotMagic)]
	if string(header[:len(snapshotMagic)]) != snapshotMagic || version == 0 {
		return fmt.Errorf("header: not a kernel snapshot: %w", ErrMalformed)
	}
	if version > snapshotVersion {
		return fmt.Errorf("version %d: %w", version, ErrNewerVersion)
	}
	if version < snapshotVersion {
		return olderVersion(version)
	}
	br.end = int64(len(header))
	return nil
}

// orMalformed turns an unexpected end of the input into ErrMalformed. It returns all other
// errors of the reader unchanged.
func orMalformed(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("truncated: %w", ErrMalformed)
	}
	return err
}

// next returns the next record, which is valid until the following call.
func (br *blockReader) next() ([]byte, error) {
	if len(br.rest) == 0 {
		if err := br.readBlock(); err != nil {
			return nil, err
		}
	}

	length, prefixLen := binary.Uvarint(br.rest)
	if prefixLen <= 0 || length > uint64(len(br.rest)-prefixLen) {
		return nil, fmt.Errorf("bad record length: %w", ErrMalformed)
	}
	record := br.rest[prefixLen : prefixLen+int(length)]
	br.rest = br.rest[prefixLen+int(length):]
	return record, nil
}

// readBlock reads the next block and verifies its checksum. Its records are then in br.rest.
func (br *blockReader) readBlock() error {
	var header [blockHeaderBytes]byte
	br.start = br.end
	if _, err := io.ReadFull(br.r, header[:]); err != nil {
		return fmt.Errorf("block header: %w", orMalformed(err))
	}
	length := binary.BigEndian.Uint32(header[:])
	if length == 0 || length > maxBlockBytes {
		return fmt.Errorf("bad length %d: %w", length, ErrMalformed)
	}

	if cap(br.buf) < int(length) {
		br.buf = make([]byte, length)
	}
	br.buf = br.buf[:length]
	if _, err := io.ReadFull(br.r, br.buf); err != nil {
		return fmt.Errorf("records: %w", orMalformed(err))
	}
	if crc32.Checksum(br.buf, castagnoli) != binary.BigEndian.Uint32(header[blockChecksumOffset:]) {
		return fmt.Errorf("checksum mismatch: %w", ErrMalformed)
	}

	br.rest = br.buf
	br.end = br.start + int64(len(header)) + int64(length)
	return nil
}

// expectEOF returns an error if the current block or the input has any bytes left.
func (br *blockReader) expectEOF() error {
	var b [1]byte
	n, err := io.ReadFull(br.r, b[:])
	if n != 0 || len(br.rest) != 0 {
		return fmt.Errorf("unexpected trailing data: %w", ErrMalformed)
	}
	if !errors.Is(err, io.EOF) {
		return fmt.Errorf("read past the last block: %w", err)
	}
	return nil
}
