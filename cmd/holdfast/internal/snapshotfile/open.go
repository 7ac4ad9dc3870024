package snapshotfile

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"holdfast/cmd/holdfast/internal/bucket"
	"holdfast/cmd/holdfast/internal/etcdfile"
	"holdfast/internal/textfile"
	"holdfast/node/backup/archive"

	"github.com/dustin/go-humanize"
)

// Opener opens files for a command or a node. All fields except KeyFile and Stdin are required.
type Opener struct {
	// KeyFile, if not empty, is the path of the keys for encrypted files.
	KeyFile string
	// Stdin is the input for StdioName.
	Stdin io.Reader
	// Activity reports the start of a slow step, and returns the function that reports its end.
	Activity func(description string) (stop func())
	// Warn and Note print messages about the file.
	Warn, Note func(format string, args ...any)
}

// StdioName is the file name that selects standard input or output.
const StdioName = "-"

// ParseName parses the path or URL of an archive.
func ParseName(name string) (bucket.Location, error) {
	location, err := bucket.ParseLocation(name)
	lacksFileName := location.Path == "" || strings.HasSuffix(location.Path, "/")
	if location.Bucket != "" && lacksFileName {
		err = errors.New("the URL has no file name; use the form s3://bucket/path/store.snap")
	}
	return location, err
}

// openSeekable opens a file so that it can be read more than once. Input from a pipe or a bucket is first copied to an
// unlinked temporary file.
func (o *Opener) openSeekable(ctx context.Context, name string) (*os.File, error) {
	location, err := ParseName(name)
	if err != nil {
		return nil, err
	}
	if location.Bucket != "" {
		return download(ctx, location)
	}
	input := o.Stdin
	if name != StdioName {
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
	file, err := CopyToTemporary(buffered)
	if err != nil {
		// Do not wrap, because callers strip the context from a PathError.
		return nil, fmt.Errorf("copy to %s: %v", os.TempDir(), StripPath(err))
	}
	return file, nil
}

// GzipMagic begins Holdfast's snapshots, and compressed snapshots of etcd.
const GzipMagic = "\x1f\x8b"

// beginsKnownFormat reports whether header can be the start of a snapshot or an export.
func beginsKnownFormat(header []byte) bool {
	token, err := json.NewDecoder(textfile.NewReader(bytes.NewReader(header), etcdfile.HeaderBytes)).Token()
	return err == nil && token == json.Delim('{') || etcdfile.IsDatabase(bytes.NewReader(header)) ||
		bytes.HasPrefix(header, []byte(GzipMagic)) || bytes.HasPrefix(header, []byte(archive.EncryptedPrefix))
}

// CopyToTemporary copies from to an unlinked temporary file, and returns the file positioned at the start.
func CopyToTemporary(from io.Reader) (*os.File, error) {
	return WriteTemporary(func(w io.Writer) error {
		_, err := io.Copy(w, from)
		return err
	})
}

// WriteTemporary is like [CopyToTemporary], but calls write for the content.
func WriteTemporary(write func(io.Writer) error) (*os.File, error) {
	file, err := os.CreateTemp("", "holdfast-*.tmp")
	if err != nil {
		return nil, err
	}
	err = os.Remove(file.Name())
	if err == nil {
		err = write(file)
	}
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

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
	return CopyToTemporary(object)
}

// StripPath removes the operation and path from an error, for a message that includes the name of the file.
func StripPath(err error) error {
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		return path.Err
	}
	return err
}
