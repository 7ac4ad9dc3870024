package wal

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"

	"holdfast/wal/durable"
)

// The header file contains the log's salt. During a reset it also contains the index to which the
// log is reset. It is always replaced atomically.
const (
	logHeaderFile  = "header"
	logHeaderMagic = "HFL\x01"
	logHeaderBytes = 4 + 4 + saltBytes + 8
)

// logHeader is the content of the header file.
type logHeader struct {
	salt [saltBytes]byte
	// resetTo is nonzero while a reset is in progress. The log is then empty and starts at this index, regardless of
	// which segment files exist. A new log is created by a reset to 1.
	resetTo uint64
}

func newLogHeader() (logHeader, error) {
	h := logHeader{resetTo: 1}
	if _, err := rand.Read(h.salt[:]); err != nil {
		return h, fmt.Errorf("generate salt: %w", err)
	}
	return h, nil
}

func (h logHeader) encode() []byte {
	b := append(make([]byte, 0, logHeaderBytes), logHeaderMagic...)
	b = binary.LittleEndian.AppendUint32(b, 0) // checksum, set below
	b = append(b, h.salt[:]...)
	b = binary.LittleEndian.AppendUint64(b, h.resetTo)
	binary.LittleEndian.PutUint32(b[checksumOffset:], crc32.Checksum(b[checksumEnd:], castagnoli))
	return b
}

// decodeLogHeader decodes the contents of the header file. If they are invalid, cause describes the problem.
func decodeLogHeader(b []byte) (h logHeader, cause string) {
	switch {
	case len(b) != logHeaderBytes:
		return h, fmt.Sprintf("file size is %d bytes, expected %d", len(b), logHeaderBytes)
	case string(b[:len(logHeaderMagic)]) != logHeaderMagic:
		return h, "invalid log header or unsupported version"
	case binary.LittleEndian.Uint32(b[checksumOffset:]) != crc32.Checksum(b[checksumEnd:], castagnoli):
		return h, "checksum does not match"
	}
	copy(h.salt[:], b[checksumEnd:])
	h.resetTo = binary.LittleEndian.Uint64(b[checksumEnd+saltBytes:])
	return h, ""
}

// readLogHeader reads the header file. If there is none, the error wraps fs.ErrNotExist.
func readLogHeader(dir string) (logHeader, error) {
	path := filepath.Join(dir, logHeaderFile)
	data, err := readBounded(path, logHeaderBytes)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrCorrupt) {
		return logHeader{}, err // it already names the file and the problem
	}
	if err != nil {
		return logHeader{}, fmt.Errorf("read log header: %w", err)
	}

	header, cause := decodeLogHeader(data)
	if cause != "" {
		return header, &CorruptionError{File: path, Cause: cause}
	}
	return header, nil
}

func writeLogHeader(dir string, h logHeader) error {
	if err := durable.ReplaceFile(filepath.Join(dir, logHeaderFile), h.encode()); err != nil {
		return fmt.Errorf("write log header: %w", err)
	}
	return nil
}
