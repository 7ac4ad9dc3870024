package bucket

import (
	"context"
	"errors"
	"io"

	"github.com/minio/minio-go/v7"
)

// object reads an S3 object, and resumes on a new connection if the download is interrupted.
type object struct {
	confidential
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

// connect requests the remainder of the object.
func (o *object) connect() error {
	var options minio.GetObjectOptions
	if o.etag != "" {
		if err := errors.Join(options.SetRange(o.at, 0), options.SetMatchETag(o.etag)); err != nil {
			return err
		}
	}
	body, info, _, err := o.client.GetObject(o.ctx, o.bucket, o.key, options)
	if err != nil {
		return o.plain(err)
	}
	o.body = body
	if o.etag == "" {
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
			if err := o.connect(); err != nil {
				return 0, err
			}
		}
		n, err := o.body.Read(p)
		o.at += int64(n)
		if n > 0 {
			o.tries = 0
		}
		if err != nil && o.at < o.size {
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
