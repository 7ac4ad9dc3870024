package backup

import (
	"context"
	"fmt"
	"io"
	"iter"
	"net/url"
	"strings"
	"time"

	"holdfast/internal/logs"
)

// Storage stores backup files, for example in a directory. Names are relative, slash-separated paths. Only Open is safe
// for concurrent use.
type Storage interface {
	// Create creates a file with the output of write. If it returns nil, the file is complete and durable. If the name
	// is taken, the existing file is unchanged and the error wraps fs.ErrExist. After other errors, remote storage may
	// still have created the file. The name may begin with one directory, which need not exist.
	Create(ctx context.Context, name string, write func(io.Writer) error) error
	// Open opens a file. The error wraps fs.ErrNotExist if the file does not exist.
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	// Remove removes a file. If the file does not exist, the error is nil or wraps fs.ErrNotExist.
	Remove(ctx context.Context, name string) error
	// Find yields the files that match a query. An error ends the listing. The files of one directory are sorted by name, and a
	// caller that stops early saves the requests for the rest.
	Find(ctx context.Context, q Query) iter.Seq2[File, error]
	// Close releases the storage's resources.
	Close() error
}

// Query selects the results of Storage.Find.
type Query struct {
	// Dir is the directory to search, or "" for the top level. It counts as empty if it does not exist. Names include it.
	Dir string
	// Recursive includes the subdirectories. Otherwise each is treated as a file whose name ends with a slash.
	Recursive bool
	// Suffix is the required end of the names.
	Suffix string
	// After excludes the names that sort at or before it. A bucket skips them without any request.
	After string
}

// Matches reports whether a name satisfies Suffix and After.
func (q Query) Matches(name string) bool { return name > q.After && strings.HasSuffix(name, q.Suffix) }

// File is a result of Storage.Find.
type File struct {
	Name     string
	Size     int64 // in bytes
	Modified time.Time
	// Err is set for a file or directory that could not be examined.
	Err error
}

// MaxFound is the maximum number of files that [FindAll] returns.
const MaxFound = 100_000

// ErrTooMany is returned when a listing is too large.
var ErrTooMany = Reject("the location contains too many files to list; specify a subdirectory, or delete old backups")

// FindAll returns the results of Storage.Find for the top level. It returns ErrTooMany if there are more than MaxFound.
func FindAll(ctx context.Context, storage Storage, suffix string, recursive bool) (found []File, _ error) {
	for file, err := range storage.Find(ctx, Query{Suffix: suffix, Recursive: recursive}) {
		if err != nil {
			return found, err
		}
		if len(found) == MaxFound {
			return found, ErrTooMany
		}
		found = append(found, file)
	}
	return found, nil
}

// Locations opens the storage for a location URL.
type Locations struct {
	// Dirs lists the directories allowed for file:// locations.
	Dirs []string
	// S3 opens s3:// locations. If it is nil, S3 is not supported.
	S3 BucketOpener
}

// BucketOpener opens storage in S3.
type BucketOpener interface {
	// Open returns the storage for the objects under prefix, which has no leading or trailing slash.
	Open(ctx context.Context, bucket, prefix string) (Storage, error)
}

// Open returns the storage for a location. Callers that create files pass a random writer ID; see [TemporaryName]. The
// error is a [RequestError] if the location is invalid or not allowed.
func (l *Locations) Open(ctx context.Context, location, writer string) (Storage, error) {
	u, err := parseLocation(location)
	if err != nil {
		return nil, err
	}
	isLocalFile := u.Scheme == "file" && (u.Host == "" || u.Host == "localhost")
	switch {
	case isLocalFile && strings.HasPrefix(u.Path, "/"):
		return openDirectory(l.Dirs, u.Path, writer)
	case u.Scheme == "s3" && u.Host != "" && l.S3 != nil:
		s, err := l.S3.Open(ctx, u.Host, strings.Trim(u.Path, "/"))
		if err != nil {
			return nil, Reject("location %.200s: %v; check the URL", location, err)
		}
		return s, nil
	}
	return nil, Reject(
		"location %.200q: unsupported backup location; use a URL such as file:///srv/backup or s3://bucket/path",
		location)
}

// parseLocation parses and validates a location. Errors omit any credentials in the URL.
func parseLocation(location string) (*url.URL, error) {
	u, err := url.Parse(location)
	// A password with special characters can make the URL invalid, or be parsed as a port or an opaque part.
	mayHaveUser := err != nil || u.User != nil || u.Port() != "" || u.Opaque != ""
	switch {
	case mayHaveUser && strings.Contains(location, "@"):
		return nil, Reject("location %.200q: the URL must not contain credentials; set the bucket's credentials in each member's environment (see docs/guides/backup.md)",
			withoutUser(location))
	case err != nil || u.RawQuery != "" || u.Fragment != "":
		return nil, Reject("location %.200q: invalid URL; use a URL such as file:///srv/backup or s3://bucket/path",
			withoutUser(location))
	}
	return u, nil
}

// Redacted returns location in a form that is safe to log.
func Redacted(location string) string {
	if _, err := parseLocation(location); err != nil {
		return withoutUser(location)
	}
	return location
}

// withoutUser strips the user information and query from an invalid location. It does not parse the URL, because a
// password may contain any character.
func withoutUser(location string) string {
	const separator = "://"
	prefix, rest := "", location
	if scheme, afterScheme, found := strings.Cut(location, separator); found {
		prefix, rest = scheme+separator, afterScheme
	}
	afterUser := rest[strings.LastIndexByte(rest, '@')+1:]
	hostAndPath, _, _ := strings.Cut(afterUser, "?")
	return prefix + hostAndPath
}

// RequestError is the error for an invalid request. Nothing was changed.
type RequestError struct {
	Message string
	Cause   error // may be nil
}

// Error implements error.
func (e *RequestError) Error() string { return e.Message }

// Unwrap returns the cause.
func (e *RequestError) Unwrap() error { return e.Cause }

// Reject returns a [RequestError] with a formatted message.
func Reject(format string, args ...any) error {
	return &RequestError{Message: logs.Escape(fmt.Sprintf(format, args...))}
}
