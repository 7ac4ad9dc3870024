package ctl

import (
	"bufio"
	"encoding/binary"
	"io"
	"os"
	"slices"
	"strings"

	"holdfast/cmd/holdfast/internal/snapshotfile"
)

// stackFile reverses a series of records that may not fit in memory. In its unlinked temporary file, each record is followed
// by its length.
type stackFile struct {
	file *os.File
	w    *bufio.Writer
	size int64
}

const recordLengthBytes = 8

// createStackFile returns an empty stack. The caller must close its file.
func createStackFile() (*stackFile, error) {
	file, err := snapshotfile.CopyToTemporary(strings.NewReader(""))
	if err != nil {
		return nil, err
	}
	return &stackFile{file: file, w: bufio.NewWriter(file)}, nil
}

// push adds a record, and takes ownership of it.
func (s *stackFile) push(record []byte) error {
	n, err := s.w.Write(binary.BigEndian.AppendUint64(record, uint64(len(record))))
	s.size += int64(n)
	return err
}

// writeTo writes the records, from the last to the first, with a separator between them.
func (s *stackFile) writeTo(w io.Writer, separator string) error {
	if err := s.w.Flush(); err != nil {
		return temporaryFileError(err)
	}
	var length [recordLengthBytes]byte
	var record []byte
	for offset := s.size; offset > 0; {
		if _, err := s.file.ReadAt(length[:], offset-recordLengthBytes); err != nil {
			return temporaryFileError(err)
		}
		size := int(binary.BigEndian.Uint64(length[:]))
		offset -= recordLengthBytes + int64(size)
		record = slices.Grow(record[:0], size)[:size]
		if _, err := s.file.ReadAt(record, offset); err != nil {
			return temporaryFileError(err)
		}
		if offset > 0 {
			record = append(record, separator...)
		}
		if err := write(w, record); err != nil {
			return err
		}
	}
	return nil
}

func temporaryFileError(err error) error {
	return commandError("temporary file", os.TempDir(), snapshotfile.StripPath(err), "set TMPDIR to a writable directory with free space")
}
