package tables

import (
	"context"
	"io"
	"net/url"
	"path"
	"strings"

	"holdfast/node/backup"
)

// isFile reports whether location is a local directory, which other members may be unable to access.
func isFile(location string) bool { return strings.HasPrefix(strings.ToLower(location), "file:") }

// joinLocation returns the URL of the file name under location.
func joinLocation(location, name string) string {
	u, err := url.Parse(location)
	if err != nil {
		return location
	}
	for part := range strings.SplitSeq(name, "/") {
		u = u.JoinPath(url.PathEscape(part))
	}
	return u.String()
}

// parentLocation returns the URL of the directory that contains name, relative to location.
func parentLocation(location, name string) string {
	if dir := path.Dir(name); dir != "." {
		return joinLocation(location, dir)
	}
	return location
}

// backupBytes returns the size of the table backups under the allowed directory that contains d, because each backup may
// have a subdirectory of its own.
func backupBytes(ctx context.Context, d *backup.Directory) (bytes int64) {
	shards, _ := backup.FindAll(ctx, d.Root(), ShardSuffix, true /* recursive */) // an incomplete count must not prevent a backup
	for _, shard := range shards {
		bytes += shard.Size
	}
	return bytes
}

// limitedDirectory is a directory whose new files are limited by a Space.
type limitedDirectory struct {
	*backup.Directory
	space Space
}

// Create implements Storage.
func (d limitedDirectory) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	return d.Directory.Create(ctx, name, func(file io.Writer) error {
		return write(d.space.Writer(file))
	})
}
