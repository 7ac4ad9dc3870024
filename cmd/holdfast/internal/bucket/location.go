package bucket

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"holdfast/node/backup"
)

// Location is a local path, or a key or prefix in a bucket.
type Location struct{ Bucket, Path string }

// ParseLocation parses a path, file:///PATH or s3://BUCKET/KEY. As in the AWS CLI, keys are literal, not
// percent-encoded. Errors omit the input, which may contain credentials.
func ParseLocation(text string) (Location, error) {
	scheme, rest, isURL := strings.Cut(text, "://")
	host, key, _ := strings.Cut(rest, "/")
	switch {
	case !isURL || strings.Contains(scheme, "/"):
		return Location{Path: text}, nil
	case strings.EqualFold(scheme, "file") && host == "" && rest != "":
		return Location{Path: rest}, nil
	case !strings.EqualFold(scheme, "s3"):
		return Location{}, errors.New("unsupported URL; use a path, file:///path or s3://bucket/path")
	case host == "" || strings.ContainsAny(host, ":@?"):
		return Location{}, errors.New("invalid bucket name; use s3://bucket/path, and set the endpoint and credentials with AWS_ENDPOINT_URL and the other AWS variables")
	default:
		return Location{Bucket: host, Path: key}, nil
	}
}

// OpenLocation opens a local directory or a prefix in a bucket. writer identifies the node that will write to a
// directory; if it is not empty, a missing directory is created.
func OpenLocation(ctx context.Context, location, writer string, secret Secret) (backup.Storage, error) {
	parsed, err := ParseLocation(location)
	if err != nil {
		return nil, err
	}
	if parsed.Bucket != "" {
		return secret.Open(ctx, parsed.Bucket, strings.Trim(parsed.Path, "/"))
	}
	dir, err := filepath.Abs(parsed.Path)
	if err == nil && writer != "" {
		err = os.MkdirAll(dir, 0o700)
	}
	if err != nil {
		return nil, err
	}
	return backup.OpenDirectory(dir, writer)
}
