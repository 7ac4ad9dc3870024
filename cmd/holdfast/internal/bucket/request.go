package bucket

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// regionHeader is the response header in which S3 reports the region of a bucket.
const regionHeader = "X-Amz-Bucket-Region"

// option changes the client's options for one request.
type option = func(*s3.Options)

// send calls request, and once more if the bucket is in another region, which then applies to all later requests. The region
// determines the signature, and the host unless the endpoint is explicit. The error is a result of describe.
func send[T any](ctx context.Context, s *storage, request func(option) (T, error)) (T, error) {
	region := *s.region.Load()
	inRegion := func(o *s3.Options) { o.Region = region }
	result, err := request(inRegion)
	if actual := s.redirectedRegion(ctx, err, inRegion); actual != region && smithyhttp.ValidHostLabel(actual) {
		region = actual
		s.region.Store(&actual)
		result, err = request(inRegion)
	}
	return result, s.describe(err)
}

// redirectedRegion returns the region of the bucket if err may be due to a wrong region, and otherwise "".
func (s *storage) redirectedRegion(ctx context.Context, err error, inRegion option) string {
	status, code, region := responseOf(err)
	switch {
	case status/100 != 3 && status != http.StatusBadRequest:
		return ""
	case region != "":
		return region
	// A response to HEAD has no body, and so its code is only the text of its status.
	case status == http.StatusBadRequest && code != "BadRequest" && code != "AuthorizationHeaderMalformed" && code != "IllegalLocationConstraintException":
		return ""
	}
	bucket, err := s.client.HeadBucket(ctx, &s3.HeadBucketInput{Bucket: &s.bucket}, inRegion)
	if err == nil && bucket.BucketRegion != nil {
		return *bucket.BucketRegion
	}
	if _, _, region = responseOf(err); region == "" { // S3 also reports the region if it denies the request
		// Other services report it only in a body.
		_, err = s.client.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: &s.bucket, MaxKeys: new(int32(1))}, inRegion)
		_, _, region = responseOf(err)
	}
	return region
}

// responseOf returns what the service has responded to a failed request. Each result is zero if it is unknown.
func responseOf(err error) (status int, code, region string) {
	if failure, ok := errors.AsType[*smithyhttp.ResponseError](err); ok {
		status = failure.HTTPStatusCode()
		region = failure.Response.Header.Get(regionHeader)
	}
	if failure, ok := errors.AsType[smithy.APIError](err); ok {
		code = failure.ErrorCode()
	}
	return status, code, region
}

// describe converts an error of the SDK to those that backup.Storage documents. It omits the credentials, which a service may
// echo, and the request IDs, with which a recurring error would look like a new one each time.
func (s *storage) describe(err error) error {
	if err == nil {
		return nil
	}
	status, code, region := responseOf(err)
	text := err.Error()
	if failure, ok := errors.AsType[smithy.APIError](err); ok {
		text = fmt.Sprintf("%s (%s, HTTP status %d)", failure.ErrorMessage(), code, status)
	} else if failure, ok := errors.AsType[*smithyhttp.RequestSendError](err); ok {
		text = failure.Err.Error()
	}
	if status/100 == 3 && region != "" {
		text += fmt.Sprintf("; the bucket is in region %.64q, so use an endpoint of that region", region)
	}
	err = &redactedError{text: s.credentials.redact(text), cause: err}
	switch {
	case status == http.StatusNotFound && (code == "NoSuchKey" || code == "NotFound"):
		return fmt.Errorf("%w: %w", fs.ErrNotExist, err)
	case status == http.StatusForbidden:
		return fmt.Errorf("%w: %w", fs.ErrPermission, err)
	}
	return err
}

// redactedError wraps an error with a redacted message.
type redactedError struct {
	text  string
	cause error
}

// Error implements error.
func (e *redactedError) Error() string { return e.text }

// Unwrap returns the cause, for errors.Is and errors.As.
func (e *redactedError) Unwrap() error { return e.cause }
