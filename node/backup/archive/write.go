package archive

import (
	"archive/tar"
	"bufio"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"holdfast/kernel"

	"github.com/klauspost/compress/gzip"
)

// ErrStopped is returned by Write when its stop channel is closed.
var ErrStopped = errors.New("operation canceled")

const (
	// bufferBytes is the size of the read and write buffers.
	bufferBytes = 64 << 10
	// maxRatio is the maximum ratio of compressed to uncompressed size at which compression is used. Above it,
	// compression takes longer than writing the extra bytes at 100 MB/s.
	maxRatio = 0.5
)

// Write writes an archive of state to w. Because a tar header contains the file size, Write walks the state twice:
// first to compute the size and sample its compressibility, then to write it.
//
// Errors from w are wrapped. Write returns ErrStopped if stop is closed before it finishes. Read rejects the incomplete
// archive that an error leaves behind.
func Write(w io.Writer, state *kernel.Snapshot, meta Meta, stop <-chan struct{}) error {
	if stopped(stop) {
		return fmt.Errorf("write archive: %w", ErrStopped)
	}
	level, err := measure(state, &meta)
	if err != nil {
		return fmt.Errorf("write archive: choose compression level: %w", err)
	}
	buffered := bufio.NewWriterSize(w, bufferBytes)
	compressor, err := gzip.NewWriterLevel(buffered, level)
	if err != nil {
		return fmt.Errorf("write archive: %w", err)
	}
	files := &tarWriter{Writer: tar.NewWriter(compressor), modTime: meta.Time.Truncate(time.Second), stop: stop}
	err = files.writeFiles(state, meta)
	// Finish each layer in turn, unless an earlier step has failed.
	if err == nil {
		err = files.Close()
	}
	if err == nil {
		err = compressor.Close()
	}
	if err == nil {
		err = buffered.Flush()
	}
	if err != nil {
		return fmt.Errorf("write archive: %w", err)
	}
	return nil
}

// measure sets the size of the state in meta and chooses the compression level.
func measure(state *kernel.Snapshot, meta *Meta) (level int, err error) {
	var plainBytes, compressedBytes byteCounter
	compressor, err := gzip.NewWriterLevel(&compressedBytes, gzip.BestSpeed)
	if err != nil {
		return 0, err
	}
	// EncodedSize passes a sample of the records, which shows how well the state compresses.
	sampled := io.MultiWriter(&plainBytes, compressor)
	meta.Size = state.EncodedSize(func(record []byte) {
		if _, writeErr := sampled.Write(record); writeErr != nil {
			err = writeErr
		}
	})
	if err = errors.Join(err, compressor.Close()); err != nil {
		return 0, err
	}
	if float64(compressedBytes) <= maxRatio*float64(plainBytes) {
		return gzip.BestSpeed, nil
	}
	return gzip.NoCompression, nil
}

type byteCounter int64

// Write implements io.Writer.
func (c *byteCounter) Write(p []byte) (int, error) {
	*c += byteCounter(len(p))
	return len(p), nil
}

func stopped(stop <-chan struct{}) bool {
	select {
	case <-stop:
		return true
	default:
		return false
	}
}

type tarWriter struct {
	*tar.Writer
	modTime time.Time
	stop    <-chan struct{}
}

// writeFiles writes the three files of an archive: the metadata, the state, and the checksums of both.
func (t *tarWriter) writeFiles(state *kernel.Snapshot, meta Meta) error {
	metaJSON, err := json.Marshal(&meta)
	if err != nil {
		return err
	}
	metaJSON = append(metaJSON, '\n')
	if err := t.writeFile(metaFile, metaJSON); err != nil {
		return err
	}
	stateSum, err := t.writeState(state, meta.Size)
	if err != nil {
		return err
	}
	metaSum := sha256.Sum256(metaJSON)
	return t.writeFile(sumsFile, appendSums(nil, metaSum, stateSum))
}

// writeState writes the state file and returns its checksum. It returns ErrStopped once t.stop is closed.
func (t *tarWriter) writeState(state *kernel.Snapshot, size int64) (sum [sha256.Size]byte, err error) {
	if err := t.beginFile(stateFile, size); err != nil {
		return sum, err
	}
	hasher := sha256.New()
	hashAndWrite := func(p []byte) (int, error) {
		if stopped(t.stop) {
			return 0, ErrStopped
		}
		hasher.Write(p) // never fails
		return t.Write(p)
	}
	if _, err := state.WriteTo(writerFunc(hashAndWrite)); err != nil {
		return sum, err
	}
	return [sha256.Size]byte(hasher.Sum(nil)), nil
}

func (t *tarWriter) beginFile(name string, size int64) error {
	return t.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: name, Size: size, Mode: 0o600, ModTime: t.modTime})
}

func (t *tarWriter) writeFile(name string, content []byte) error {
	if err := t.beginFile(name, int64(len(content))); err != nil {
		return err
	}
	_, err := t.Write(content)
	return err
}

// appendSums appends the content of SHA256SUMS.
func appendSums(b []byte, metaSum, stateSum [sha256.Size]byte) []byte {
	return fmt.Appendf(b, "%x  %s\n%x  %s\n", metaSum, metaFile, stateSum, stateFile)
}

type writerFunc func(p []byte) (int, error)

// Write implements io.Writer.
func (f writerFunc) Write(p []byte) (int, error) { return f(p) }
