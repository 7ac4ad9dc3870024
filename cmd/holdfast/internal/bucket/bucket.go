package bucket

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/node/backup"
)

const (
	// partBytes is the part size for multipart uploads. One part at a time is buffered in memory.
	partBytes = 8 << 20
	// maxAttempts is the maximum number of attempts per request.
	maxAttempts = 5
	// stallTimeout is how long a connection may go without making progress.
	stallTimeout = 30 * time.Second
	// settleTimeout bounds the check for whether a failed upload actually succeeded. It allows for stalled attempts.
	settleTimeout = 3 * stallTimeout
	// writerKey is the metadata key that identifies which upload created an object.
	writerKey = "Holdfast-Writer"
)

// storage implements backup.Storage for the objects under a prefix in a bucket.
type storage struct {
	confidential
	client    minio.Core
	transport *http.Transport
	bucket    string
	prefix    string // empty, or ends with a slash
	// buffer holds the part that is being uploaded.
	buffer bytes.Buffer
	// unconditional is set once the service has rejected a conditional request as unsupported.
	unconditional bool
}

// Open returns the storage for a path in a bucket, without contacting the bucket. Credentials and settings are reread
// on each call.
func (secret Secret) Open(ctx context.Context, bucket, path string) (backup.Storage, error) {
	s, err := secret.open(ctx, bucket, path, stallTimeout)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// Put uploads the contents of r to key, atomically replacing any existing object.
func (secret Secret) Put(ctx context.Context, bucket, key string, r io.Reader) error {
	s, err := secret.open(ctx, bucket, "", stallTimeout)
	if err != nil {
		return err
	}
	defer s.Close()
	writer := rand.Text()
	if err := s.upload(ctx, key, writer, true, r); err != nil {
		if settled := s.settle(ctx, key, writer, err); !errors.Is(settled, fs.ErrExist) {
			return settled
		}
		return s.plain(err) // the previous object was not replaced
	}
	return nil
}

func (secret Secret) open(ctx context.Context, bucket, path string, stall time.Duration) (*storage, error) {
	settings, err := readSettings()
	if err != nil {
		return nil, err
	}
	access, values, err := secret.credentials(ctx, settings.roleARN)
	if err != nil {
		return nil, err
	}
	s := &storage{confidential: values, transport: newTransport(stall), bucket: bucket}
	s.transport.TLSClientConfig = &tls.Config{RootCAs: settings.rootCAs}
	s.client.Client, err = minio.New(settings.endpoint.Host, &minio.Options{
		Creds:        access,
		Secure:       settings.endpoint.Scheme == "https",
		Transport:    retryTransport{Transport: s.transport},
		MaxRetries:   maxAttempts,
		Region:       settings.region,
		BucketLookup: settings.lookup,
	})
	if err != nil {
		return nil, err
	}
	if path != "" {
		s.prefix = path + "/"
	}
	return s, nil
}

// Create implements backup.Storage. In S3, an object becomes visible only when it is complete.
//
// Some services reject or ignore conditional requests, so Create first checks that the object does not exist. On such a
// service, two concurrent writers of the same name can both succeed.
func (s *storage) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	// Ignore a permission error, which S3 returns for a missing object if the bucket cannot be listed.
	if _, err := s.client.StatObject(ctx, s.bucket, s.prefix+name, minio.StatObjectOptions{}); err == nil {
		return fs.ErrExist
	} else if err := s.plain(err); !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
		return err
	}
	r, w := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := write(w)
		written <- err
		_ = w.CloseWithError(err) // never fails
	}()
	writer := rand.Text()
	err := s.upload(ctx, name, writer, false, r)
	_ = r.Close() // unblock write
	if failed := <-written; failed != nil && !errors.Is(failed, io.ErrClosedPipe) {
		return failed
	}
	if err == nil {
		return nil
	}
	return s.settle(ctx, name, writer, err)
}

// settle determines the outcome of an upload that failed with err. It returns nil if this writer created the object,
// which happens when a response is lost and the retry then fails.
func (s *storage) settle(ctx context.Context, name, writer string, err error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleTimeout)
	defer cancel()
	info, failed := s.client.StatObject(ctx, s.bucket, s.prefix+name, minio.StatObjectOptions{})
	switch {
	case failed == nil && info.UserMetadata[writerKey] == writer:
		return nil
	case failed == nil:
		return fmt.Errorf("%w: %w", fs.ErrExist, s.hide(err))
	case errors.Is(s.plain(failed), fs.ErrNotExist) || errors.Is(s.plain(err), fs.ErrPermission):
		return s.plain(err)
	}
	return fmt.Errorf("%w; cannot determine whether the object was written: %w", s.plain(err), s.plain(failed))
}

// Open implements backup.Storage.
func (s *storage) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	o := &object{confidential: s.confidential, ctx: ctx, client: s.client, bucket: s.bucket, key: s.prefix + name}
	if err := o.connect(); err != nil {
		return nil, err
	}
	return o, nil
}

// Remove implements backup.Storage.
func (s *storage) Remove(ctx context.Context, name string) error {
	return s.plain(s.client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{}))
}

// Find implements backup.Storage.
func (s *storage) Find(ctx context.Context, suffix string, recursive bool) (found []backup.File, err error) {
	for o := range s.client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{
		Prefix:    s.prefix,
		Recursive: recursive,
	}) {
		switch {
		case o.Err != nil:
			return nil, s.plain(o.Err)
		case !strings.HasSuffix(o.Key, suffix):
			continue
		case len(found) == backup.MaxFound:
			return nil, backup.ErrTooMany
		}
		found = append(found, backup.File{
			Name:     strings.TrimPrefix(o.Key, s.prefix),
			Size:     o.Size,
			Modified: o.LastModified,
		})
	}
	return found, context.Cause(ctx) // the iterator stops without an error when ctx is canceled
}

// Close implements backup.Storage.
func (s *storage) Close() error {
	s.transport.CloseIdleConnections()
	return nil
}
