package backup

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"path"
	"strings"
	"time"
)

// Storage is a place for backups, such as a directory. Names are relative to it. Files below it have
// names with slashes. Open may be called concurrently; otherwise one goroutine uses it at a time.
type Storage interface {
	// Create makes a file of what write writes. It exists only when Create has returned nil, and is then
	// complete and durable. The error wraps fs.ErrExist if there is a file of this name, which is left as
	// it is.
	Create(ctx context.Context, name string, write func(io.Writer) error) error
	// Open opens a file. The error wraps fs.ErrNotExist if there is none.
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	// Remove removes a file that Create made. If there is none, the error is nil or wraps fs.ErrNotExist.
	Remove(ctx context.Context, name string) error
	// Find returns the files whose names end with a suffix, with recursive also those in all directories below. It
	// returns ErrTooMany if there are more than MaxFound.
	Find(ctx context.Context, suffix string, recursive bool) ([]File, error)
	// Close ends the use of the storage.
	Close() error
}

// File is a result of Storage.Find.
type File struct {
	Name     string
	Size     int64 // in bytes
	Modified time.Time
	// Err is set for a file or directory that could not be examined.
	Err error
}

// MaxFound limits the result of Storage.Find.
const MaxFound = 100_000

// ErrTooMany is returned in place of a listing that is too large.
var ErrTooMany = reject("the location contains too many files to list; specify a subdirectory, or delete old backups")

// Locations opens the storage of a location, which is a URL.
type Locations struct {
	// Dirs are the directories in which backups may be, for file://.
	Dirs []string
	// S3 opens a path of a bucket, for s3://. Without it there is no S3.
	S3 func(ctx context.Context, bucket, prefix string) (Storage, error)
}

// open returns the storage of a location. Whoever creates files has a random writer: see attempt.
func (l *Locations) open(ctx context.Context, location, writer string) (Storage, error) {
	u, err := parseLocation(location)
	if err != nil {
		return nil, err
	}
	switch {
	case u.Scheme == "file" && (u.Host == "" || u.Host == "localhost") && strings.HasPrefix(u.Path, "/"):
		return openDirectory(l.Dirs, u.Path, writer)
	case u.Scheme == "s3" && u.Host != "" && l.S3 != nil:
		s, err := l.S3(ctx, u.Host, strings.Trim(u.Path, "/"))
		if err != nil {
			return nil, reject("location %.200s: %v; check the URL", location, err)
		}
		return s, nil
	}
	return nil, reject("location %.200q: unsupported backup location; use a URL such as file:///srv/backup or s3://bucket/path", location)
}

// parseLocation refuses what cannot be a location. It may have credentials, which the error does not show.
func parseLocation(location string) (*url.URL, error) {
	u, err := url.Parse(location)
	switch {
	case strings.Contains(location, "@") && (err != nil || u.User != nil || u.Port() != "" || u.Opaque != ""):
		return nil, reject("location %.200q: the URL must not contain credentials; store the bucket's credentials with: holdfast secrets set aws.secret_access_key",
			withoutUser(location))
	case err != nil || u.RawQuery != "" || u.Fragment != "":
		return nil, reject("location %.200q: invalid URL; use a URL such as file:///srv/backup or s3://bucket/path", withoutUser(location))
	}
	return u, nil
}

// shown returns a location as messages may show it.
func redacted(location string) string {
	if _, err := parseLocation(location); err != nil {
		return withoutUser(location)
	}
	return location
}

// withoutUser removes all that can be confidential from what is not a valid location. A password can contain any
// character.
func withoutUser(location string) string {
	scheme := ""
	if i := strings.Index(location, "://"); i >= 0 {
		scheme, location = location[:i+3], location[i+3:]
	}
	location, _, _ = strings.Cut(location[strings.LastIndexByte(location, '@')+1:], "?")
	return scheme + location
}

// isFile reports whether a location is a directory, which other members may not have.
func isFile(location string) bool { return strings.HasPrefix(strings.ToLower(location), "file:") }

// below returns the location of a file or directory in another location.
func below(location, name string) string {
	u, err := url.Parse(location)
	if err != nil {
		return location
	}
	for part := range strings.SplitSeq(name, "/") {
		u = u.JoinPath(url.PathEscape(part))
	}
	return u.String()
}

// parent returns the location of the directory that contains a file in another location.
func parent(location, name string) string {
	if dir := path.Dir(name); dir != "." {
		return below(location, dir)
	}
	return location
}

// Refusal is the error for a request that cannot be met as it is. Nothing was changed.
type Refusal struct {
	Sentence string
	cause    error // nil if there is no other error
}

// Error says what is wrong and what to do.
func (r *Refusal) Error() string { return r.Sentence }

// Unwrap returns the cause.
func (r *Refusal) Unwrap() error { return r.cause }

func reject(format string, args ...any) error { return &Refusal{fmt.Sprintf(format, args...), nil} }
