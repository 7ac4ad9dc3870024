package replay

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"holdfast/kernel"
	"holdfast/node/backup"

	"github.com/klauspost/compress/zstd"
)

const (
	logMagic   = "HOLDFASTLOG"
	logVersion = 1
	// windowBytes is the zstd window. It bounds the memory of both the writer and the reader.
	windowBytes = 1 << 20
)

// Header describes the entries of a log file, and the state that they lead to.
type Header struct {
	Lineage kernel.Lineage
	// Build identifies the program that wrote the file. Only the first 64 bytes are stored.
	Build string
	First kernel.LogIndex
	Last  Point
	// Hash is the history hash at Last.
	Hash uint64
}

// File describes the log file with this header.
func (h *Header) File() LogFile {
	return LogFile{First: h.First, Last: h.Last, Lineage: LineageName(h.Lineage)}
}

// encodedHeader is the layout of a [Header], in big-endian byte order. Every format version begins with the first three fields.
type encodedHeader struct {
	Magic               [len(logMagic)]byte
	Version             byte
	Build               [64]byte
	Lineage             kernel.Lineage
	First, Last         kernel.LogIndex
	Revision, UnixMilli int64
	Hash                uint64
}

// WriteLog writes a log file. It calls entry with each index from h.First to h.Last, for the data of that entry in the Raft
// log, which is empty for Raft's own entries. It returns the first error of entry or w. Its memory does not depend on the
// number of entries.
func WriteLog(w io.Writer, h Header, entry func(kernel.LogIndex) ([]byte, error)) error {
	out, err := zstd.NewWriter(w,
		zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(windowBytes))
	if err != nil {
		return err
	}
	header := encodedHeader{
		Version:   logVersion,
		Lineage:   h.Lineage,
		First:     h.First,
		Last:      h.Last.Index,
		Revision:  h.Last.Revision,
		UnixMilli: h.Last.Time.UnixMilli(),
		Hash:      h.Hash,
	}
	copy(header.Magic[:], logMagic)
	copy(header.Build[:], h.Build)
	if err := binary.Write(out, binary.BigEndian, &header); err != nil {
		return err
	}
	var length []byte
	for index := h.First; index <= h.Last.Index; index++ {
		data, err := entry(index)
		if err != nil {
			return err
		}
		length = binary.AppendUvarint(length[:0], uint64(len(data)))
		if _, err := out.Write(length); err != nil {
			return err
		}
		if _, err := out.Write(data); err != nil {
			return err
		}
	}
	return out.Close()
}

// VerifyLog reads a log file without applying it. The error wraps ErrDamaged, kernel.ErrNewerVersion or an error of the storage.
func VerifyLog(ctx context.Context, storage backup.Storage, file LogFile, lineage kernel.Lineage) error {
	open := func() (io.ReadCloser, error) { return storage.Open(ctx, file.Name()) }
	if err := new(logDecoder).verify(ctx, open, file, lineage); err != nil {
		return fmt.Errorf("verify %s: %w", file.Name(), err)
	}
	return nil
}

// CompareLog is like [VerifyLog], but also compares the file's entries with the results of entry, as in [WriteLog]. It skips an
// index for which entry fails. The error wraps ErrDiverged only if the file is intact, and has an entry that differs.
func CompareLog(
	ctx context.Context, storage backup.Storage, file LogFile, lineage kernel.Lineage, entry func(kernel.LogIndex) ([]byte, error),
) error {
	in, err := storage.Open(ctx, file.Name())
	if err != nil {
		return &FileError{Name: file.Name(), Err: err}
	}
	var differs kernel.LogIndex
	_, err = new(logDecoder).decode(ctx, in, file, lineage, func(index kernel.LogIndex, data []byte) error {
		if own, err := entry(index); err == nil && !bytes.Equal(own, data) {
			differs = cmp.Or(differs, index)
		}
		return nil
	})
	if err == nil && differs != 0 {
		err = fmt.Errorf("%w at log index %d", ErrDiverged, differs)
	}
	if err := errors.Join(err, in.Close()); err != nil {
		return &FileError{Name: file.Name(), Err: err}
	}
	return nil
}

// logDecoder reads log files, and reuses its buffers. The zero value is ready to use.
type logDecoder struct {
	zstd  *zstd.Decoder // starts no goroutines, so it need not be closed
	plain bufio.Reader
	entry []byte
}

// verify opens and decodes a file, and discards its entries.
func (d *logDecoder) verify(ctx context.Context, open opener, file LogFile, lineage kernel.Lineage) error {
	in, err := open()
	if err != nil {
		return err
	}
	_, err = d.decode(ctx, in, file, lineage, func(kernel.LogIndex, []byte) error { return nil })
	return errors.Join(err, in.Close())
}

// An entryVisitor receives the data of an entry, which it must not retain.
type entryVisitor func(index kernel.LogIndex, data []byte) error

// decode checks that in holds the given file, and calls visit for each entry. The entries are valid only if it returns nil,
// because the checksum follows them. lineage is zero if only its abbreviation is known. It returns the errors of [VerifyLog].
func (d *logDecoder) decode(ctx context.Context, in io.Reader, file LogFile, lineage kernel.Lineage, visit entryVisitor) (Header, error) {
	source := &sourceReader{ctx: ctx, r: in}
	h, err := d.readHeader(source)
	switch {
	case err != nil:
	case h.Lineage != lineage && lineage != kernel.Lineage{}:
		err = fmt.Errorf("it belongs to lineage %v, not %v", h.Lineage, lineage)
	case h.File().Name() != file.Name():
		err = fmt.Errorf("it has the contents of %s", h.File().Name())
	default:
		err = d.readEntries(&h, visit)
	}
	switch {
	case err == nil:
		return h, nil
	case source.err != nil:
		return h, source.err
	case errors.Is(err, kernel.ErrNewerVersion):
		return h, fmt.Errorf("%w; the file was written by build %q", err, h.Build)
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return h, fmt.Errorf("%w: unexpected end of file", ErrDamaged)
	}
	return h, fmt.Errorf("%w: %w", ErrDamaged, err)
}

func (d *logDecoder) readHeader(in io.Reader) (h Header, err error) {
	if d.zstd == nil {
		d.zstd, err = zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(windowBytes))
	} else {
		err = d.zstd.Reset(in)
	}
	if err != nil {
		return h, err
	}
	d.plain.Reset(d.zstd)
	var header encodedHeader
	if err := binary.Read(&d.plain, binary.BigEndian, &header); err != nil {
		return h, err
	}
	if string(header.Magic[:]) != logMagic || header.Version < logVersion {
		return h, errors.New("not a log file")
	}
	h = Header{
		Lineage: header.Lineage,
		Build:   strings.TrimRight(string(header.Build[:]), "\x00"),
		First:   header.First,
		Last:    Point{Index: header.Last, Revision: header.Revision, Time: time.UnixMilli(header.UnixMilli).UTC()},
		Hash:    header.Hash,
	}
	if header.Version > logVersion {
		return h, fmt.Errorf("format version %d: %w", header.Version, kernel.ErrNewerVersion)
	}
	return h, nil
}

// readEntries reads the rest of a file. It continues after an error of visit, because only the checksum can distinguish a
// damaged entry from one that a newer build wrote.
func (d *logDecoder) readEntries(h *Header, visit entryVisitor) (visitErr error) {
	for index := h.First; index <= h.Last.Index; index++ {
		size, err := binary.ReadUvarint(&d.plain)
		if err != nil {
			return err
		}
		if size > kernel.MaxBatchEntryBytes {
			return fmt.Errorf("entry %d has %d bytes, which exceeds the limit of %d", index, size, kernel.MaxBatchEntryBytes)
		}
		d.entry = slices.Grow(d.entry[:0], int(size))[:size]
		if _, err := io.ReadFull(&d.plain, d.entry); err != nil {
			return err
		}
		if visitErr == nil {
			visitErr = visit(index, d.entry)
		}
	}
	if _, err := d.plain.ReadByte(); !errors.Is(err, io.EOF) {
		return cmp.Or(err, errors.New("unexpected data after the last entry"))
	}
	return visitErr
}

// sourceReader fails once its context is done. It records errors, so that they are not mistaken for damage.
type sourceReader struct {
	ctx context.Context
	r   io.Reader
	err error
}

// Read implements io.Reader.
func (s *sourceReader) Read(p []byte) (n int, err error) {
	if err = context.Cause(s.ctx); err == nil {
		n, err = s.r.Read(p)
	}
	if err != nil && err != io.EOF { // a network error may wrap io.EOF
		s.err = err
	}
	return n, err
}
