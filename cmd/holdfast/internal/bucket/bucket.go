package bucket

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"net/http"
	"strings"
	"time"

	"holdfast/node/backup"

	"github.com/minio/minio-go/v7"
)

const (
	// defaultPartBytes is the part size for multipart uploads. One part at a time is buffered in memory.
	defaultPartBytes = 8 << 20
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
	redactor
	client    minio.Core
	transport *http.Transport
	bucket    string
	prefix    string // empty, or ends with a slash
	partBytes int64
	// buffer holds the part that is being uploaded.
	buffer bytes.Buffer
	// unconditional is set once the service has rejected a conditional request as unsupported.
	unconditional bool
}

// Open returns the storage for a path in a bucket, without contacting the bucket. Credentials and settings are reread
// on each call.
func (secret Secret) Open(ctx context.Context, bucket, path string) (backup.Storage, error) {
	s, err := secret.open(ctx, bucket, path, dialer.DialContext)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// Put uploads the contents of r to key, atomically replacing any existing object.
func (secret Secret) Put(ctx context.Context, bucket, key string, r io.Reader) error {
	s, err := secret.open(ctx, bucket, "", dialer.DialContext)
	if err != nil {
		return err
	}
	defer s.Close()
	writer := rand.Text()
	uploadErr := s.upload(ctx, key, writer, true /* replace */, r)
	if uploadErr == nil {
		return nil
	}

	// The upload may have succeeded even though its response was lost.
	err = s.resolveUpload(ctx, key, writer, uploadErr)
	if errors.Is(err, fs.ErrExist) {
		return s.storageError(uploadErr) // the previous object was not replaced
	}
	return err
}

// open returns the storage for a path in a bucket. It connects to the service with dial.
func (secret Secret) open(ctx context.Context, bucket, path string, dial dialFunc) (*storage, error) {
	settings, err := readSettings()
	if err != nil {
		return nil, err
	}
	creds, secretValues, err := secret.credentials(ctx, settings)
	if err != nil {
		return nil, err
	}
	s := &storage{redactor: secretValues, transport: newTransport(dial), bucket: bucket, partBytes: defaultPartBytes}
	s.transport.TLSClientConfig = &tls.Config{RootCAs: settings.rootCAs}
	s.client.Client, err = minio.New(settings.endpoint.Host, &minio.Options{
		Creds:        creds,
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
	if err := s.checkAbsent(ctx, name); err != nil {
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
	err := s.upload(ctx, name, writer, false /* replace */, r)
	_ = r.Close() // unblock write
	if writeErr := <-written; writeErr != nil && !errors.Is(writeErr, io.ErrClosedPipe) {
		return writeErr
	}
	if err == nil {
		return nil
	}
	return s.resolveUpload(ctx, name, writer, err)
}

// checkAbsent returns fs.ErrExist if the named object exists.
func (s *storage) checkAbsent(ctx context.Context, name string) error {
	_, err := s.client.StatObject(ctx, s.bucket, s.prefix+name, minio.StatObjectOptions{})
	if err == nil {
		return fs.ErrExist
	}
	err = s.storageError(err)
	// S3 returns a permission error for a missing object if the bucket cannot be listed.
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return err
}

// resolveUpload determines the outcome of an upload that failed with uploadErr. It returns nil if this writer created
// the object, which happens when a response is lost and the retry then fails.
func (s *storage) resolveUpload(ctx context.Context, name, writer string, uploadErr error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleTimeout)
	defer cancel()
	info, statErr := s.client.StatObject(ctx, s.bucket, s.prefix+name, minio.StatObjectOptions{})
	switch {
	case statErr == nil && info.UserMetadata[writerKey] == writer:
		return nil
	case statErr == nil:
		return fmt.Errorf("%w: %w", fs.ErrExist, s.redact(uploadErr))
	case errors.Is(s.storageError(statErr), fs.ErrNotExist) || errors.Is(s.storageError(uploadErr), fs.ErrPermission):
		return s.storageError(uploadErr)
	}
	return fmt.Errorf("%w; cannot determine whether the object was written: %w",
		s.storageError(uploadErr), s.storageError(statErr))
}

// Open implements backup.Storage.
func (s *storage) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	o := &object{redactor: s.redactor, ctx: ctx, client: s.client, bucket: s.bucket, key: s.prefix + name}
	if err := o.requestRemainder(); err != nil {
		return nil, err
	}
	return o, nil
}

// Remove implements backup.Storage.
func (s *storage) Remove(ctx context.Context, name string) error {
	return s.storageError(s.client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{}))
}

// Find implements backup.Storage.
func (s *storage) Find(ctx context.Context, dir, suffix string, recursive bool) iter.Seq2[backup.File, error] {
	options := minio.ListObjectsOptions{Prefix: s.prefix, Recursive: recursive}
	if dir != "" {
		options.Prefix += dir + "/"
	}
	return func(yield func(backup.File, error) bool) {
		for entry := range s.client.ListObjectsIter(ctx, s.bucket, options) {
			if entry.Err != nil {
				yield(backup.File{}, s.storageError(entry.Err))
				return
			}
			file := backup.File{Name: strings.TrimPrefix(entry.Key, s.prefix), Size: entry.Size, Modified: entry.LastModified}
			if strings.HasSuffix(file.Name, suffix) && !yield(file, nil) {
				return
			}
		}
		if err := context.Cause(ctx); err != nil { // the iterator stops without an error when ctx is canceled
			yield(backup.File{}, err)
		}
	}
}

// Close implements backup.Storage.
func (s *storage) Close() error {
	s.transport.CloseIdleConnections()
	return nil
}

// upload uploads a file, using a multipart upload if it exceeds one part. Unless replace is set, the request that
// creates the object is conditional.
//
// Bodies are sent unencoded, with their checksums in headers. Several services reject or corrupt the aws-chunked
// encoding and the checksum trailers that the library's own upload uses.
func (s *storage) upload(ctx context.Context, name, writer string, replace bool, r io.Reader) error {
	key := s.prefix + name
	options := minio.PutObjectOptions{UserMetadata: map[string]string{writerKey: writer}, DisableContentSha256: true}
	first, err := s.readPart(r)
	if err != nil {
		return err
	}
	if first.Size() < s.partBytes {
		return s.sendIfAbsent(options, replace, func(o minio.PutObjectOptions) error {
			body := io.NewSectionReader(first, 0, first.Size()) // unread, in case this is a retry
			_, err := s.client.PutObject(ctx, s.bucket, key, body, first.Size(), first.md5, first.sha256, o)
			return err
		})
	}

	uploadID, err := s.client.NewMultipartUpload(ctx, s.bucket, key, options)
	if err != nil {
		return err
	}
	parts, err := s.uploadParts(ctx, key, uploadID, first, r)
	if err == nil {
		err = s.sendIfAbsent(minio.PutObjectOptions{}, replace, func(o minio.PutObjectOptions) error {
			_, err := s.client.CompleteMultipartUpload(ctx, s.bucket, key, uploadID, parts, o)
			return err
		})
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stallTimeout)
		defer cancel()
		_ = s.client.AbortMultipartUpload(ctx, s.bucket, key, uploadID) // best effort; leftover parts are not visible
	}
	return err
}

// uploadParts sends first and the contents of rest as the parts of a multipart upload.
func (s *storage) uploadParts(
	ctx context.Context, key, uploadID string, first part, rest io.Reader,
) ([]minio.CompletePart, error) {
	var parts []minio.CompletePart
	next := first
	for next.Size() > 0 {
		number := len(parts) + 1
		options := minio.PutObjectPartOptions{Md5Base64: next.md5, Sha256Hex: next.sha256, DisableContentSha256: true}
		sent, err := s.client.PutObjectPart(ctx, s.bucket, key, uploadID, number, next, next.Size(), options)
		if err != nil {
			return nil, err
		}
		parts = append(parts, minio.CompletePart{PartNumber: number, ETag: sent.ETag})

		next, err = s.readPart(rest)
		if err != nil {
			return nil, err
		}
	}
	return parts, nil
}

// sendIfAbsent calls send with an If-None-Match header, unless replace is set. If the service does not support the
// header, it retries without it, and omits it from later requests.
func (s *storage) sendIfAbsent(plain minio.PutObjectOptions, replace bool, send func(minio.PutObjectOptions) error) error {
	if !replace && !s.unconditional {
		conditional := plain
		conditional.SetMatchETagExcept("*")
		err := send(conditional)
		// Services report an unsupported header with status 501, or with status 400 and various error codes.
		unsupported := minio.ToErrorResponse(err).StatusCode == http.StatusNotImplemented || isUnsupported(err)
		if !unsupported {
			return err
		}
		s.unconditional = true
	}
	return send(plain)
}

// isUnsupported reports whether err is one of the errors with which services reject an unsupported header.
func isUnsupported(err error) bool {
	switch minio.ToErrorResponse(err).Code {
	case minio.NotImplemented, minio.InvalidArgument, "InvalidRequest", "UnsupportedHeader":
		return true
	}
	return false
}

// part is the body of one request, with its checksums in the encoding that S3 expects.
type part struct {
	*bytes.Reader
	md5, sha256 string
}

// readPart reads up to partBytes. The result is valid until the next call.
func (s *storage) readPart(r io.Reader) (part, error) {
	s.buffer.Reset()
	if _, err := io.CopyN(&s.buffer, r, s.partBytes); err != nil && !errors.Is(err, io.EOF) {
		return part{}, err
	}
	md5Sum := md5.Sum(s.buffer.Bytes())
	sha256Sum := sha256.Sum256(s.buffer.Bytes())
	return part{
		Reader: bytes.NewReader(s.buffer.Bytes()),
		md5:    base64.StdEncoding.EncodeToString(md5Sum[:]),
		sha256: hex.EncodeToString(sha256Sum[:]),
	}, nil
}

// object reads an S3 object, and resumes on a new connection if the download is interrupted.
type object struct {
	redactor
	ctx    context.Context
	client minio.Core
	bucket string
	key    string

	etag  string
	size  int64
	at    int64         // offset of the next byte to read
	tries int           // consecutive attempts without progress
	body  io.ReadCloser // nil after an error
}

// requestRemainder requests the remainder of the object.
func (o *object) requestRemainder() error {
	var options minio.GetObjectOptions
	resuming := o.etag != ""
	if resuming {
		// The ETag makes the request fail if the object has been replaced in the meantime.
		if err := errors.Join(options.SetRange(o.at, 0), options.SetMatchETag(o.etag)); err != nil {
			return err
		}
	}
	body, info, _, err := o.client.GetObject(o.ctx, o.bucket, o.key, options)
	if err != nil {
		return o.storageError(err)
	}
	o.body = body
	if !resuming {
		o.etag = info.ETag
		o.size = info.Size
	}
	return nil
}

// Read implements io.Reader.
func (o *object) Read(p []byte) (int, error) {
	for {
		if o.at == o.size {
			return 0, io.EOF
		}
		if o.body == nil {
			if err := o.requestRemainder(); err != nil {
				return 0, err
			}
		}
		n, err := o.body.Read(p)
		o.at += int64(n)
		if n > 0 {
			o.tries = 0
		}
		interrupted := err != nil && o.at < o.size
		if interrupted {
			o.tries++
			if o.tries == maxAttempts || o.ctx.Err() != nil {
				return n, errors.Join(err, context.Cause(o.ctx))
			}
			_ = o.body.Close() // the connection has already failed
			o.body = nil
			err = nil
		}
		if n > 0 || err != nil || len(p) == 0 {
			return n, err
		}
	}
}

// Close implements io.Closer.
func (o *object) Close() error {
	if o.body == nil {
		return nil
	}
	return o.body.Close()
}
