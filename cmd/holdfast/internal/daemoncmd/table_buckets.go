package daemoncmd

import (
	"context"
	"errors"
	"io"
	"strings"

	"holdfast/node/backup"
	"holdfast/node/backup/replay"
	"holdfast/node/backup/tables"
)

// tableBuckets opens the buckets of table backups. With a key file, it encrypts the shards, which hold the keys and values. The
// manifests stay readable, so that a backup can be listed without the key.
type tableBuckets struct {
	buckets backup.BucketOpener
	keyFile string // may be empty
}

// Open implements backup.BucketOpener.
func (b tableBuckets) Open(ctx context.Context, bucket, prefix string) (backup.Storage, error) {
	plain, err := b.buckets.Open(ctx, bucket, prefix)
	if err != nil {
		return nil, err
	}
	return tableStorage{Storage: plain, keyed: replay.WithKeys(plain, b.keys)}, nil
}

func (b tableBuckets) keys() (replay.Keys, error) {
	if b.keyFile == "" {
		return replay.Keys{}, nil
	}
	return replay.ReadKeys(b.keyFile)
}

// tableStorage accesses shards through keyed, and all other files directly.
type tableStorage struct {
	backup.Storage
	keyed backup.Storage
}

// Create implements backup.Storage.
func (s tableStorage) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	if strings.HasSuffix(name, tables.ShardSuffix) {
		return s.keyed.Create(ctx, name, write)
	}
	return s.Storage.Create(ctx, name, write)
}

// Open implements backup.Storage. It accepts an unencrypted shard, because the backup may come from a cluster without a key.
func (s tableStorage) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if strings.HasSuffix(name, tables.ShardSuffix) {
		if file, err := s.keyed.Open(ctx, name); !errors.Is(err, replay.ErrNotEncrypted) {
			return file, err
		}
	}
	return s.Storage.Open(ctx, name)
}
