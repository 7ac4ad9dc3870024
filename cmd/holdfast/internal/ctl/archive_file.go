package ctl

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"

	"holdfast/cmd/holdfast/internal/bucket"
	"holdfast/cmd/holdfast/internal/etcdfile"
	"holdfast/internal/textfile"
	"holdfast/node/backup/archive"

	"github.com/dustin/go-humanize"
	"github.com/urfave/cli/v3"
)

// stdioName is the file name that selects standard input or output.
const stdioName = "-"

// archiveOutput is the destination of an archive.
type archiveOutput interface {
	io.Writer
	// commit finalizes the archive after it has been written and verified.
	commit() error
	// discard removes an incomplete archive.
	discard()
	// failed reports whether a write has failed.
	failed() bool
}

// createArchive opens the destination for an archive, and returns it with the writer for the command's messages.
func createArchive(ctx context.Context, cmd *cli.Command, name string) (out archiveOutput, messages io.Writer, err error) {
	if name == stdioName {
		return &streamedOutput{w: rawOutput(cmd.Root().Writer)}, cmd.Root().ErrWriter, nil
	}
	location, err := parseFile(name)
	if err != nil {
		return nil, cmd.Root().Writer, err
	}
	if location.Bucket != "" {
		out, err = createUpload(ctx, cmd, location)
	} else {
		out, err = createAtomicFile(location.Path)
	}
	return out, cmd.Root().Writer, err
}

// parseFile parses the path or URL of an archive.
func parseFile(name string) (bucket.Location, error) {
	location, err := bucket.ParseLocation(name)
	lacksFileName := location.Path == "" || strings.HasSuffix(location.Path, "/")
	if location.Bucket != "" && lacksFileName {
		err = errors.New("the URL has no file name; use the form s3://bucket/path/store.snap")
	}
	return location, err
}

// uploadedOutput buffers an archive in a temporary file and uploads it after verification, so that a slow bucket does
// not block the member.
type uploadedOutput struct {
	streamedOutput
	file *os.File
	put  func() error
}

// createUpload returns an output that writes to an empty temporary file, and uploads that file on commit. If the command has a
// key, the file is encrypted.
func createUpload(ctx context.Context, cmd *cli.Command, to bucket.Location) (*uploadedOutput, error) {
	keys, err := snapshotKeys(cmd)
	if err != nil {
		return nil, err
	}
	file, err := copyToTemporary(strings.NewReader(""))
	if err != nil {
		return nil, err
	}
	var w io.Writer = file
	flush := func() error { return nil }
	if hasSnapshotKey(cmd) {
		encrypter, err := keys.Encrypt(file)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("encrypt: %w", err), file.Close())
		}
		w, flush = encrypter, encrypter.Close
	}
	put := func() error {
		if err := flush(); err != nil {
			return fmt.Errorf("encrypt: %w", err)
		}
		content := io.NewSectionReader(file, 0, math.MaxInt64) // the whole file, regardless of the write offset
		return bucket.Secret(bucket.Environment).Put(ctx, to.Bucket, to.Path, content)
	}
	return &uploadedOutput{streamedOutput: streamedOutput{w: w}, file: file, put: put}, nil
}

func (u *uploadedOutput) commit() error { return u.put() }
func (u *uploadedOutput) discard()      { _ = u.file.Close() }

// download copies an object to a temporary file.
func download(ctx context.Context, from bucket.Location) (*os.File, error) {
	storage, err := bucket.Secret(bucket.Environment).Open(ctx, from.Bucket, "")
	if err != nil {
		return nil, err
	}
	defer storage.Close()
	object, err := storage.Open(ctx, from.Path)
	if err != nil {
		return nil, err
	}
	defer object.Close()
	return copyToTemporary(object)
}

// bucketOf returns the bucket of an S3 URL, and "" for any other name.
func bucketOf(name string) string {
	location, _ := bucket.ParseLocation(name) // an invalid name is reported when it is opened
	return location.Bucket
}

// fileAdvice returns advice if name is a local file, and a hint about AWS settings if name is an S3 URL.
func fileAdvice(name, advice string) string {
	if bucketOf(name) != "" {
		return "check the URL and your AWS settings (see docs/guides/backup.md)"
	}
	return advice
}

// streamedOutput writes an archive to a stream such as standard output. Its data cannot be discarded.
type streamedOutput struct {
	w      io.Writer
	broken bool
}

// Write implements io.Writer.
func (s *streamedOutput) Write(p []byte) (int, error) {
	n, err := s.w.Write(p)
	s.broken = s.broken || err != nil
	return n, err
}

func (s *streamedOutput) commit() error { return nil }
func (s *streamedOutput) discard()      {}
func (s *streamedOutput) failed() bool  { return s.broken }

// openSeekable opens a file so that it can be read more than once. Input from a pipe or a bucket is first copied to an
// unlinked temporary file.
func openSeekable(ctx context.Context, cmd *cli.Command, name string) (*os.File, error) {
	location, err := parseFile(name)
	if err != nil {
		return nil, err
	}
	if location.Bucket != "" {
		return download(ctx, location)
	}
	input := cmd.Root().Reader
	if name != stdioName {
		file, err := os.Open(location.Path)
		if err != nil {
			return nil, err
		}
		input = file
	}
	if file, isFile := input.(*os.File); isFile {
		info, err := file.Stat()
		if err != nil || info.Mode().IsRegular() || info.IsDir() {
			return file, err
		}
		defer file.Close()
	}
	buffered := bufio.NewReaderSize(input, etcdfile.HeaderBytes)
	header, err := buffered.Peek(etcdfile.HeaderBytes)
	switch {
	case err == nil && !beginsKnownFormat(header): // it may be endless, and would fill the disk
		return nil, fmt.Errorf("the first %s are not the start of a snapshot or an export", humanize.IBytes(etcdfile.HeaderBytes))
	case err != nil && err != io.EOF:
		return nil, err
	}
	file, err := copyToTemporary(buffered)
	if err != nil {
		// Do not wrap, because callers strip the context from a PathError.
		return nil, fmt.Errorf("copy to %s: %v", os.TempDir(), stripPath(err))
	}
	return file, nil
}

// gzipMagic begins Holdfast's snapshots, and compressed snapshots of etcd.
const gzipMagic = "\x1f\x8b"

// beginsKnownFormat reports whether header can be the start of a snapshot or an export.
func beginsKnownFormat(header []byte) bool {
	token, err := json.NewDecoder(textfile.NewReader(bytes.NewReader(header), maxExportBytes)).Token()
	return err == nil && token == json.Delim('{') || etcdfile.IsDatabase(bytes.NewReader(header)) ||
		bytes.HasPrefix(header, []byte(gzipMagic)) || bytes.HasPrefix(header, []byte(archive.EncryptedPrefix))
}

// copyToTemporary copies from to an unlinked temporary file, and returns the file positioned at the start.
func copyToTemporary(from io.Reader) (*os.File, error) {
	file, err := os.CreateTemp("", "holdfast-*.tmp")
	if err != nil {
		return nil, err
	}
	err = os.Remove(file.Name())
	if err == nil {
		_, err = io.Copy(file, from)
	}
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}
