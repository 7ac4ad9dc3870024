package archive

import (
	"archive/tar"
	"bufio"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"holdfast/kernel"

	"github.com/klauspost/compress/gzip"
)

// EncryptedPrefix begins a file in the age format, such as a snapshot of an encrypted backup. [Read] rejects such a file.
const EncryptedPrefix = "age-encryption.org/"

// Read reads an archive and calls restore with its metadata and state. restore must read the state to EOF. Its result
// is valid only if Read returns nil, because the checksums follow the state.
//
// Errors from r and restore are wrapped. Read returns kernel.ErrNewerVersion for a newer format, and ErrDamaged for any
// other input that is not exactly one intact archive.
func Read(r io.Reader, restore func(meta Meta, state io.Reader) error) (Meta, error) {
	in := &errorTrackingReader{r: r}
	meta, err := read(in, restore)
	if err == nil {
		return meta, nil
	}
	if in.err != nil { // an I/O failure must not be reported as a damaged archive
		return Meta{}, fmt.Errorf("read archive: %w", in.err)
	}
	return Meta{}, fmt.Errorf("read archive: %w", err)
}

// Load reads the state of an archive into memory. It returns the same errors as Read.
func Load(r io.Reader) (state *kernel.State, _ Meta, _ error) {
	meta, err := Read(r, func(_ Meta, from io.Reader) (err error) {
		state, err = kernel.LoadSnapshot(from)
		return err
	})
	if err != nil {
		return nil, Meta{}, err
	}
	return state, meta, nil
}

// Verify checks an archive and returns a summary of its state. Unlike a restore, it does not check that each node's
// parent directory exists. It returns the same errors as Read.
func Verify(r io.Reader) (Meta, *kernel.SnapshotInfo, error) {
	var info *kernel.SnapshotInfo
	meta, err := Read(r, func(meta Meta, state io.Reader) (err error) {
		if info, err = kernel.InspectSnapshot(state); err != nil {
			return err
		}
		if info.AppliedIndex != meta.Index || info.Index != meta.StoreIndex {
			return fmt.Errorf("%w: the state has log index %d and store index %d, but %s lists %d and %d",
				ErrDamaged, info.AppliedIndex, info.Index, metaFile, meta.Index, meta.StoreIndex)
		}
		return nil
	})
	if err != nil {
		return Meta{}, nil, err
	}
	return meta, info, nil
}

// errorTrackingReader records its reader's error, so that Read can distinguish an I/O failure from a corrupt archive.
type errorTrackingReader struct {
	r   io.Reader
	err error
}

// Read implements io.Reader.
func (s *errorTrackingReader) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		s.err = err
	}
	return n, err
}

// read reads the files of an archive in order, verifies their checksums, and checks that nothing unexpected follows
// them.
func read(in io.Reader, restore func(Meta, io.Reader) error) (meta Meta, err error) {
	raw := bufio.NewReaderSize(in, bufferBytes)
	if isEtcdFile(raw) {
		return meta, fmt.Errorf(`%w: this is an etcd snapshot, which only "holdfast snapshot restore" can convert`, ErrDamaged)
	}
	if start, _ := raw.Peek(len(EncryptedPrefix)); string(start) == EncryptedPrefix {
		return meta, fmt.Errorf(`%w: the snapshot is encrypted; decrypt it with "age -d", or use "holdfast snapshot restore --snapshot-key-file"`, ErrDamaged)
	}
	decompressor, err := gzip.NewReader(raw)
	if err != nil {
		return meta, damagedError("gzip", err)
	}
	decompressor.Multistream(false) // anything after the first stream is an error

	files := tar.NewReader(decompressor)
	metaJSON, err := readFile(files, metaFile, MaxMetaBytes)
	if err != nil {
		return meta, err
	}
	if meta, err = decodeMeta(metaJSON); err != nil {
		return meta, err
	}
	stateSum, err := readState(files, meta, restore)
	if err != nil {
		return meta, err
	}
	sums, err := readFile(files, sumsFile, MaxSumsBytes)
	if err != nil {
		return meta, err
	}
	if err := checkSums(sums, sha256.Sum256(metaJSON), stateSum); err != nil {
		return meta, err
	}

	if _, err := files.Next(); !errors.Is(err, io.EOF) {
		return meta, damagedError("extra file after "+sumsFile, err)
	}
	// Read the gzip stream to its end, which verifies the gzip checksum.
	if err := expectPadding(decompressor); err != nil {
		return meta, damagedError("after the last file", err)
	}
	if err := expectEOF(raw); err != nil {
		return meta, damagedError("after the end of the archive", err)
	}
	return meta, nil
}

// isEtcdFile reports whether the input has the magic number of a bbolt database.
func isEtcdFile(r *bufio.Reader) bool {
	const offset, magic = 16, "\xed\xda\x0c\xed"
	start, err := r.Peek(offset + len(magic))
	return err == nil && string(start[offset:]) == magic
}

// damagedError returns an error that wraps ErrDamaged for the named part of the archive. cause may be nil.
func damagedError(what string, cause error) error {
	switch {
	case cause == nil:
		return fmt.Errorf("%s: %w", what, ErrDamaged)
	case errors.Is(cause, io.EOF) || errors.Is(cause, io.ErrUnexpectedEOF):
		return fmt.Errorf("%s: %w: unexpected end of file", what, ErrDamaged)
	}
	return fmt.Errorf("%s: %w: %w", what, ErrDamaged, cause)
}

var errTrailingData = errors.New("unexpected trailing data")

// expectEOF returns an error unless r is at EOF.
func expectEOF(r io.Reader) error {
	n, err := io.ReadFull(r, make([]byte, 1))
	switch {
	case n > 0:
		return errTrailingData
	case errors.Is(err, io.EOF):
		return nil
	}
	return err
}

// expectPadding is like expectEOF, but allows the zero padding that tar(1) appends.
func expectPadding(r io.Reader) error {
	padding, err := io.ReadAll(io.LimitReader(r, maxPaddingBytes))
	switch {
	case err != nil:
		return err
	case len(bytes.Trim(padding, "\x00")) > 0:
		return errTrailingData
	}
	return expectEOF(r)
}

// nextFile advances to the next file, which must have the given name.
func nextFile(t *tar.Reader, name string) (size int64, err error) {
	h, err := t.Next()
	if err != nil {
		return 0, damagedError(name, err)
	}
	if h.Name != name || h.Typeflag != tar.TypeReg {
		return 0, fmt.Errorf("%s: %w: unexpected archive entry %.64q", name, ErrDamaged, h.Name)
	}
	return h.Size, nil
}

// readFile reads a small file into memory.
func readFile(t *tar.Reader, name string, limit int64) ([]byte, error) {
	size, err := nextFile(t, name)
	if err != nil {
		return nil, err
	}
	if size > limit {
		return nil, fmt.Errorf("%s: %w: size of %d bytes exceeds the limit of %d", name, ErrDamaged, size, limit)
	}
	content := make([]byte, size)
	if _, err := io.ReadFull(t, content); err != nil {
		return nil, damagedError(name, err)
	}
	return content, nil
}

// readState passes the state file to restore, checks that all of it was read, and returns its checksum.
func readState(t *tar.Reader, meta Meta, restore func(Meta, io.Reader) error) (sum [sha256.Size]byte, err error) {
	size, err := nextFile(t, stateFile)
	if err != nil {
		return sum, err
	}
	if size != meta.Size {
		return sum, fmt.Errorf("%s: %w: found %d bytes, but %s lists %d", stateFile, ErrDamaged, size, metaFile, meta.Size)
	}
	hasher := sha256.New()
	// A read error at this layer means that the archive itself is corrupt.
	in := &errorTrackingReader{r: io.TeeReader(t, hasher)}
	err = restore(meta, in)
	switch {
	case in.err != nil:
		return sum, damagedError(stateFile, in.err)
	case errors.Is(err, kernel.ErrMalformed):
		return sum, damagedError(stateFile, err)
	case err != nil:
		return sum, fmt.Errorf("%s: %w", stateFile, err)
	}
	if err := expectEOF(in); err != nil {
		return sum, damagedError(stateFile, err)
	}
	return [sha256.Size]byte(hasher.Sum(nil)), nil
}

// checkSums compares the content of SHA256SUMS with the actual checksums.
func checkSums(sums []byte, metaSum, stateSum [sha256.Size]byte) error {
	want := appendSums(nil, metaSum, stateSum)
	if bytes.Equal(sums, want) {
		return nil
	}

	// Find out which line differs. The first is for the metadata, and the second for the state.
	stateLineBytes := 2*sha256.Size + len("  ") + len(stateFile) + len("\n")
	metaLineBytes := len(want) - stateLineBytes
	switch {
	case len(sums) != len(want):
		return fmt.Errorf("%s: %w: expected checksums for exactly two files", sumsFile, ErrDamaged)
	case !bytes.Equal(sums[:metaLineBytes], want[:metaLineBytes]):
		return fmt.Errorf("%s: %w: checksum does not match %s", metaFile, ErrDamaged, sumsFile)
	}
	return fmt.Errorf("%s: %w: checksum does not match %s", stateFile, ErrDamaged, sumsFile)
}
