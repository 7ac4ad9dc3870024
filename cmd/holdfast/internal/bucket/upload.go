package bucket

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"io"
	"net/http"

	"github.com/minio/minio-go/v7"
)

// upload uploads a file, using a multipart upload if it exceeds one part. Unless replace is set, the request that
// creates the object is conditional.
//
// Bodies are sent unencoded, with their checksums in headers. Several services reject or corrupt the aws-chunked
// encoding and the checksum trailers that the library's own upload uses.
func (s *storage) upload(ctx context.Context, name, writer string, replace bool, r io.Reader) error {
	key := s.prefix + name
	options := minio.PutObjectOptions{UserMetadata: map[string]string{writerKey: writer}, DisableContentSha256: true}
	p, err := s.readPart(r)
	if err != nil {
		return err
	}
	if p.Size() < partBytes {
		return s.conditionally(options, replace, func(o minio.PutObjectOptions) error {
			_, err := s.client.PutObject(ctx, s.bucket, key, io.NewSectionReader(p, 0, p.Size()), p.Size(), p.md5,
				p.sha256, o)
			return err
		})
	}
	id, err := s.client.NewMultipartUpload(ctx, s.bucket, key, options)
	if err != nil {
		return err
	}
	var parts []minio.CompletePart
	for err == nil && p.Size() > 0 {
		var sent minio.ObjectPart
		sent, err = s.client.PutObjectPart(ctx, s.bucket, key, id, len(parts)+1, p, p.Size(),
			minio.PutObjectPartOptions{Md5Base64: p.md5, Sha256Hex: p.sha256, DisableContentSha256: true})
		if err == nil {
			parts = append(parts, minio.CompletePart{PartNumber: len(parts) + 1, ETag: sent.ETag})
			p, err = s.readPart(r)
		}
	}
	if err == nil {
		err = s.conditionally(minio.PutObjectOptions{}, replace, func(o minio.PutObjectOptions) error {
			_, err := s.client.CompleteMultipartUpload(ctx, s.bucket, key, id, parts, o)
			return err
		})
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stallTimeout)
		defer cancel()
		_ = s.client.AbortMultipartUpload(ctx, s.bucket, key, id) // best effort; leftover parts are not visible
	}
	return err
}

// conditionally sends a request with If-None-Match, and retries without the header if the service does not support it.
func (s *storage) conditionally(plain minio.PutObjectOptions, replace bool, send func(minio.PutObjectOptions) error) error {
	if !replace && !s.unconditional {
		conditional := plain
		conditional.SetMatchETagExcept("*")
		err := send(conditional)
		// Services report an unsupported header with status 501, or with status 400 and various error codes.
		if status := minio.ToErrorResponse(err).StatusCode; status != http.StatusNotImplemented && !isUnsupported(err) {
			return err
		}
		s.unconditional = true
	}
	return send(plain)
}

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
	if _, err := io.CopyN(&s.buffer, r, partBytes); err != nil && !errors.Is(err, io.EOF) {
		return part{}, err
	}
	weak := md5.Sum(s.buffer.Bytes())
	strong := sha256.Sum256(s.buffer.Bytes())
	return part{
		Reader: bytes.NewReader(s.buffer.Bytes()),
		md5:    base64.StdEncoding.EncodeToString(weak[:]),
		sha256: hex.EncodeToString(strong[:]),
	}, nil
}
