package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/dustin/go-humanize"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// MaxSecretBytes is the limit for a file of passwords, tokens or encryption keys.
const MaxSecretBytes = 64 << 10

// ErrTooLarge indicates input that exceeds its limit. The error that wraps it names the limit.
var ErrTooLarge = errors.New("the input is larger than the limit")

// NewReader returns the text in r. A read fails with [ErrTooLarge] once r has more than maxBytes, before decoding.
func NewReader(r io.Reader, maxBytes int64) io.Reader {
	return transform.NewReader(&limitedReader{r: r, limit: maxBytes}, unicode.BOMOverride(transform.Nop))
}

// ReadFile returns the text in a file of at most maxBytes. The error is an [*fs.PathError].
func ReadFile(path string, maxBytes int64) ([]byte, error) {
	text, _, err := ReadFileMarked(path, maxBytes)
	return text, err
}

// ReadFileMarked is like [ReadFile], but also reports whether the text differs from the file's bytes, which means that the file
// begins with a byte order mark.
func ReadFileMarked(path string, maxBytes int64) (text []byte, isMarked bool, err error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, false, err
	}
	defer file.Close()
	var raw bytes.Buffer
	text, err = io.ReadAll(NewReader(io.TeeReader(file, &raw), maxBytes))
	switch {
	case err == nil:
		return text, !bytes.Equal(text, raw.Bytes()), nil
	case errors.As(err, new(*fs.PathError)):
		return nil, false, err
	}
	return nil, false, &fs.PathError{Op: "read", Path: path, Err: err}
}

// limitedReader is like [io.LimitedReader], but fails instead of truncating the input.
type limitedReader struct {
	r           io.Reader
	read, limit int64
}

// Read implements io.Reader.
func (l *limitedReader) Read(p []byte) (int, error) {
	n, err := l.r.Read(p)
	if l.read += int64(n); l.read > l.limit {
		return 0, fmt.Errorf("%w of %s", ErrTooLarge, humanize.IBytes(uint64(l.limit)))
	}
	return n, err
}
