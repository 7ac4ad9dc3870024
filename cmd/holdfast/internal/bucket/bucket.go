package bucket

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"holdfast/node/backup"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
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
	writerKey = "holdfast-writer"
)

// bucketName excludes ARNs, with which the client of a table backup could select the host that receives the credentials.
var bucketName = regexp.MustCompile(`^[A-Za-z0-9][\w.-]*$`)

// storage implements backup.Storage for the objects under a prefix in a bucket.
type storage struct {
	client      *s3.Client
	credentials *recordingProvider
	region      atomic.Pointer[string] // see send
	transport   *http.Transport
	bucket      string
	prefix      string // empty, or ends with a slash
	partBytes   int64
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
		return uploadErr // the previous object was not replaced
	}
	return err
}

// open returns the storage for a path in a bucket. It connects to the service with dial.
func (secret Secret) open(ctx context.Context, bucket, path string, dial dialFunc) (*storage, error) {
	if !bucketName.MatchString(bucket) {
		return nil, errors.New("invalid bucket name")
	}
	credentials, err := secret.credentials()
	if err != nil {
		return nil, err
	}
	cfg, style, err := loadConfig(ctx, credentials)
	if err != nil {
		return nil, err
	}
	cache, ok := cfg.Credentials.(*aws.CredentialsCache)
	if !ok {
		cache = aws.NewCredentialsCache(cfg.Credentials)
	}
	s := &storage{credentials: &recordingProvider{CredentialsCache: cache}, transport: newTransport(dial), bucket: bucket, partBytes: defaultPartBytes}
	s.region.Store(&cfg.Region)
	cfg.Credentials = s.credentials
	if s.client, err = newClient(ctx, cfg, style, s.transport); err != nil {
		return nil, err
	}
	if _, err := s.credentials.Retrieve(ctx); err != nil {
		return nil, errNoCredentials(sharedConfig(cfg), err)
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

func (s *storage) head(ctx context.Context, name string) (*s3.HeadObjectOutput, error) {
	return send(ctx, s, func(o option) (*s3.HeadObjectOutput, error) {
		return s.client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &s.bucket, Key: new(s.prefix + name)}, o)
	})
}

// checkAbsent returns fs.ErrExist if the named object exists.
func (s *storage) checkAbsent(ctx context.Context, name string) error {
	_, err := s.head(ctx, name)
	if err == nil {
		return fs.ErrExist
	}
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
	info, statErr := s.head(ctx, name)
	switch {
	case statErr == nil && info.Metadata[writerKey] == writer:
		return nil
	case statErr == nil:
		return fmt.Errorf("%w: %w", fs.ErrExist, uploadErr)
	case errors.Is(statErr, fs.ErrNotExist) || errors.Is(uploadErr, fs.ErrPermission):
		return uploadErr
	}
	return fmt.Errorf("%w; cannot determine whether the object was written: %w", uploadErr, statErr)
}

// Open implements backup.Storage.
func (s *storage) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	o := &object{ctx: ctx, storage: s, key: s.prefix + name}
	if err := o.requestRemainder(); err != nil {
		return nil, err
	}
	return o, nil
}

// Remove implements backup.Storage.
func (s *storage) Remove(ctx context.Context, name string) error {
	_, err := send(ctx, s, func(o option) (*s3.DeleteObjectOutput, error) {
		return s.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &s.bucket, Key: new(s.prefix + name)}, o)
	})
	return err
}

// Find implements backup.Storage.
func (s *storage) Find(ctx context.Context, q backup.Query) iter.Seq2[backup.File, error] {
	return func(yield func(backup.File, error) bool) {
		// XML cannot represent all names, so request them encoded.
		input := s3.ListObjectsV2Input{Bucket: &s.bucket, Prefix: new(s.prefix), EncodingType: types.EncodingTypeUrl}
		if q.Dir != "" {
			*input.Prefix += q.Dir + "/"
		}
		if q.After != "" {
			input.StartAfter = new(s.prefix + q.After)
		}
		if !q.Recursive {
			input.Delimiter = new("/")
		}
		for {
			files, next, err := s.listPage(ctx, input)
			if err != nil {
				yield(backup.File{}, err)
				return
			}
			for _, file := range files {
				if q.Matches(file.Name) && !yield(file, nil) {
					return
				}
			}
			if next == nil {
				return
			}
			input.ContinuationToken = next
		}
	}
}

// listPage returns one page of a listing, and the token for the next page, if there is one.
func (s *storage) listPage(ctx context.Context, input s3.ListObjectsV2Input) (files []backup.File, next *string, _ error) {
	page, err := send(ctx, s, func(o option) (*s3.ListObjectsV2Output, error) { return s.client.ListObjectsV2(ctx, &input, o) })
	if err != nil {
		return nil, nil, err
	}
	if aws.ToBool(page.IsTruncated) {
		next = page.NextContinuationToken
		if token := aws.ToString(next); token == "" || token == aws.ToString(input.ContinuationToken) {
			return nil, nil, errors.New("the listing is truncated, but has no new continuation token; the service must support ListObjectsV2")
		}
	}
	for _, dir := range page.CommonPrefixes {
		page.Contents = append(page.Contents, types.Object{Key: dir.Prefix})
	}
	for _, entry := range page.Contents {
		key := aws.ToString(entry.Key)
		if page.EncodingType == types.EncodingTypeUrl {
			if key, err = url.QueryUnescape(key); err != nil {
				return nil, nil, fmt.Errorf("the listing has an invalid name: %w", err)
			}
		}
		files = append(files, backup.File{Name: strings.TrimPrefix(key, s.prefix), Size: aws.ToInt64(entry.Size), Modified: aws.ToTime(entry.LastModified)})
	}
	return files, next, nil
}

// Close implements backup.Storage.
func (s *storage) Close() error {
	s.transport.CloseIdleConnections()
	return nil
}

// upload uploads a file, using a multipart upload if it exceeds one part. Unless replace is set, the request that
// creates the object is conditional.
func (s *storage) upload(ctx context.Context, name, writer string, replace bool, r io.Reader) error {
	key := s.prefix + name
	metadata := map[string]string{writerKey: writer}
	first, err := s.readPart(r)
	if err != nil {
		return err
	}
	if int64(len(first)) < s.partBytes {
		return s.sendIfAbsent(ctx, replace, func(condition *string, o option) (any, error) {
			return s.client.PutObject(ctx, &s3.PutObjectInput{
				Bucket: &s.bucket, Key: &key, Metadata: metadata, IfNoneMatch: condition, Body: bytes.NewReader(first), ContentMD5: contentMD5(first),
			}, o)
		})
	}

	created, err := send(ctx, s, func(o option) (*s3.CreateMultipartUploadOutput, error) {
		return s.client.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: &s.bucket, Key: &key, Metadata: metadata}, o)
	})
	if err != nil {
		return err
	}
	parts, err := s.uploadParts(ctx, key, created.UploadId, first, r)
	if err == nil {
		err = s.sendIfAbsent(ctx, replace, func(condition *string, o option) (any, error) {
			return s.client.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
				Bucket: &s.bucket, Key: &key, UploadId: created.UploadId, IfNoneMatch: condition, MultipartUpload: &types.CompletedMultipartUpload{Parts: parts},
			}, o)
		})
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stallTimeout)
		defer cancel()
		_, _ = send(ctx, s, func(o option) (any, error) { // best effort; leftover parts are not visible
			return s.client.AbortMultipartUpload(ctx, &s3.AbortMultipartUploadInput{Bucket: &s.bucket, Key: &key, UploadId: created.UploadId}, o)
		})
	}
	return err
}

// uploadParts sends part and the contents of rest as the parts of a multipart upload.
func (s *storage) uploadParts(ctx context.Context, key string, uploadID *string, part []byte, rest io.Reader) (parts []types.CompletedPart, _ error) {
	for len(part) > 0 {
		number := new(int32(len(parts) + 1))
		sent, err := send(ctx, s, func(o option) (*s3.UploadPartOutput, error) {
			return s.client.UploadPart(ctx, &s3.UploadPartInput{
				Bucket: &s.bucket, Key: &key, UploadId: uploadID, PartNumber: number, Body: bytes.NewReader(part), ContentMD5: contentMD5(part),
			}, o)
		})
		if err != nil {
			return nil, err
		}
		parts = append(parts, types.CompletedPart{PartNumber: number, ETag: sent.ETag})
		if part, err = s.readPart(rest); err != nil {
			return nil, err
		}
	}
	return parts, nil
}

// sendIfAbsent sends a request with a value for the If-None-Match header, unless replace is set. If the service does not support
// the header, it retries without it, and omits it from later requests.
func (s *storage) sendIfAbsent(ctx context.Context, replace bool, request func(condition *string, o option) (any, error)) error {
	if !replace && !s.unconditional {
		if _, err := send(ctx, s, func(o option) (any, error) { return request(new("*"), o) }); !isUnsupported(err) {
			return err
		}
		s.unconditional = true
	}
	_, err := send(ctx, s, func(o option) (any, error) { return request(nil, o) })
	return err
}

// isUnsupported reports whether err is one of the errors with which services reject an unsupported header.
func isUnsupported(err error) bool {
	status, code, _ := responseOf(err)
	switch code {
	case "NotImplemented", "InvalidArgument", "InvalidRequest", "UnsupportedHeader":
		return true
	}
	return status == http.StatusNotImplemented
}

// readPart reads up to partBytes. The result is valid until the next call.
func (s *storage) readPart(r io.Reader) ([]byte, error) {
	s.buffer.Reset()
	if _, err := io.CopyN(&s.buffer, r, s.partBytes); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return s.buffer.Bytes(), nil
}

// contentMD5 returns the checksum that all services accept, and that a bucket with Object Lock requires.
func contentMD5(body []byte) *string {
	sum := md5.Sum(body)
	return new(base64.StdEncoding.EncodeToString(sum[:]))
}

// object reads an S3 object, and resumes on a new connection if the download is interrupted.
type object struct {
	ctx     context.Context
	storage *storage
	key     string

	etag  *string
	size  int64         // -1 if it is unknown
	at    int64         // offset of the next byte to read
	tries int           // consecutive attempts without progress
	body  io.ReadCloser // nil after an error
}

// requestRemainder requests the remainder of the object.
func (o *object) requestRemainder() error {
	s := o.storage
	// The ETag makes the request fail if the object has been replaced in the meantime.
	input := &s3.GetObjectInput{Bucket: &s.bucket, Key: &o.key, IfMatch: o.etag}
	if o.at > 0 {
		input.Range = new(fmt.Sprintf("bytes=%d-", o.at))
	}
	got, err := send(o.ctx, s, func(opt option) (*s3.GetObjectOutput, error) { return s.client.GetObject(o.ctx, input, opt) })
	if err != nil {
		return err
	}
	if o.at == 0 {
		o.etag = got.ETag
		o.size = *cmp.Or(got.ContentLength, new(int64(-1)))
	} else if got.ContentRange == nil {
		return errors.Join(errors.New("the download was interrupted, and the service cannot resume it"), got.Body.Close())
	}
	o.body = got.Body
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
