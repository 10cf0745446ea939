// Package s3store keeps the archive of a log in a bucket of Amazon's S3, or of a compatible server.
// [Open] takes a URL, and [New] takes a client of the SDK.
//
// The server must check If-Match and If-None-Match on a put, and list keys in order. Amazon's
// directory buckets do not list in order.
//
// A restore needs the permissions s3:GetObject on the objects, and s3:ListBucket on the bucket. A
// writer also needs s3:PutObject and s3:DeleteObject.
package s3store

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/tidemark/tidemark/wal/archive"
)

// maxReserved is the most bytes that Get allocates before it has received them.
const maxReserved = 64 << 20

// errNoETag refuses an answer without a version. With the version "", a put would mean to create.
var errNoETag = fmt.Errorf("the server's answer has no ETag: %w", errors.ErrUnsupported)

type store struct {
	client *s3.Client
	bucket string
	prefix string // "", or ends with a slash

	// The form of an ETag in If-Match with which a put has succeeded.
	takesQuoted, takesBare atomic.Bool
}

// New returns the store whose objects have the keys prefix/NAME in a bucket. The bucket must exist.
// The prefix may be empty, and slashes at its ends do not count. Stores with different prefixes do
// not see each other's objects, even if one prefix begins with the other.
//
// New sends no request. The store repeats failed requests as often as the client is set to.
func New(client *s3.Client, bucket, prefix string) archive.Store {
	if prefix = strings.Trim(prefix, "/"); prefix != "" {
		prefix += "/"
	}
	return &store{client: client, bucket: bucket, prefix: prefix}
}

// Put sends the version with its quotes, as RFC 9110 wants. Some releases of Ceph's gateway refuse that,
// and accept the bare value. Put tries that form only after a refusal of the current version. So it
// does no harm on a server that ignores a bare value.
func (s *store) Put(ctx context.Context, name string, data []byte, replaces string) (string, error) {
	bare := strings.Trim(replaces, `"`)
	if s.takesBare.Load() {
		return s.put(ctx, name, data, bare)
	}
	version, err := s.put(ctx, name, data, replaces)
	switch {
	case bare == replaces || s.takesQuoted.Load():
	case err == nil:
		s.takesQuoted.Store(true)
	case errors.Is(err, archive.ErrConflict):
		_, current, unread := s.Get(ctx, name, 1, nil)
		if unread != nil && !errors.Is(unread, fs.ErrNotExist) {
			return "", unread
		}
		if current == replaces {
			version, err = s.put(ctx, name, data, bare)
			s.takesBare.CompareAndSwap(false, err == nil)
		}
	}
	return version, err
}

func (s *store) put(ctx context.Context, name string, data []byte, replaces string) (string, error) {
	in := &s3.PutObjectInput{Bucket: &s.bucket, Key: aws.String(s.prefix + name), Body: bytes.NewReader(data)}
	if replaces == "" {
		in.IfNoneMatch = aws.String("*")
	} else {
		in.IfMatch = &replaces
	}
	if s.client.Options().RequestChecksumCalculation == aws.RequestChecksumCalculationWhenSupported {
		// Over HTTPS the SDK would frame the body, to send the checksum after it. Some servers store the frames.
		checksum := binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(data))
		in.ChecksumCRC32 = aws.String(base64.StdEncoding.EncodeToString(checksum))
	}
	out, err := s.client.PutObject(ctx, in, func(o *s3.Options) {
		// This code says that another request was under way, and nothing about the condition.
		o.Retryer = retry.AddWithErrorCodes(o.Retryer, "ConditionalRequestConflict")
		if retryer, ok := o.Retryer.(aws.RetryerV2); ok {
			o.Retryer = pacedPuts{retryer}
		}
	})
	// If an answer is lost, the next attempt conflicts with the first. The contract allows that: a put
	// may have taken effect after any error.
	switch {
	case status(err) == http.StatusPreconditionFailed:
		err = archive.ErrConflict
	case replaces != "" && code(err) == "NoSuchKey": // Amazon's answer, where others have 412
		err = archive.ErrConflict
	case status(err) == http.StatusNotImplemented:
		err = fmt.Errorf("%w: the server lacks the conditions of a put, or needs checksums=off: %w", errors.ErrUnsupported, err)
	case err == nil && aws.ToString(out.ETag) == "":
		err = errNoETag
	case err == nil:
		return *out.ETag, nil
	}
	return "", s.failed("put", name, err)
}

// pacedPuts repeats a put that has got the status 429, and waits a second longer before it does. Cloudflare R2 takes one
// put a second for each key. The SDK's own pauses are random, and all of them may end within that second.
type pacedPuts struct{ aws.RetryerV2 }

func (p pacedPuts) IsErrorRetryable(err error) bool {
	return status(err) == http.StatusTooManyRequests || p.RetryerV2.IsErrorRetryable(err)
}

func (p pacedPuts) RetryDelay(attempt int, cause error) (time.Duration, error) {
	delay, err := p.RetryerV2.RetryDelay(attempt, cause)
	if status(cause) == http.StatusTooManyRequests {
		delay += time.Second
	}
	return delay, err
}

func (s *store) Get(ctx context.Context, name string, limit int, dst []byte) ([]byte, string, error) {
	in := &s3.GetObjectInput{Bucket: &s.bucket, Key: aws.String(s.prefix + name)}
	if limit > 0 {
		in.Range = aws.String(fmt.Sprintf("bytes=0-%d", limit-1))
	}
	out, err := s.client.GetObject(ctx, in, func(o *s3.Options) {
		o.DisableLogOutputChecksumValidationSkipped = true
		if limit > 0 { // a server may send the checksum of the whole object with a part of it
			o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
		}
	})
	switch {
	case code(err) == "NoSuchKey":
		return dst, "", fmt.Errorf("s3store: get %s: %w", s.url(name), fs.ErrNotExist)
	case limit > 0 && status(err) == http.StatusRequestedRangeNotSatisfiable:
		return dst, "", nil // only an empty object lacks byte 0
	case code(err) == "AccessDenied":
		return dst, "", s.failed("get", name, fmt.Errorf("%w (a get needs s3:GetObject, and s3:ListBucket if the object is missing)", err))
	case err != nil:
		return dst, "", s.failed("get", name, err)
	}
	defer out.Body.Close()

	body, size := io.Reader(out.Body), aws.ToInt64(out.ContentLength)
	if limit > 0 { // a server may ignore the range
		body, size = io.LimitReader(body, int64(limit)), min(size, int64(limit))
	} else if aws.ToString(out.ETag) == "" {
		return dst, "", s.failed("get", name, errNoETag)
	}
	data, err := appendAll(dst, body, size)
	if err != nil {
		return dst, "", s.failed("get", name, fmt.Errorf("after %d of %d bytes: %w", len(data)-len(dst), size, err))
	}
	return data, aws.ToString(out.ETag), nil
}

// appendAll reads a body to its end, where the SDK compares the checksum. The size is 0 if unknown.
// Package net/http reports a body that is shorter than its header says.
func appendAll(dst []byte, body io.Reader, size int64) ([]byte, error) {
	reserved := int(min(max(size, 0), maxReserved))
	dst = slices.Grow(dst, reserved)
	n, err := io.ReadFull(body, dst[len(dst):len(dst)+reserved])
	if dst = dst[:len(dst)+n]; err != nil {
		return dst, err
	}
	rest, err := io.ReadAll(body)
	return append(dst, rest...), err
}

func (s *store) List(ctx context.Context, prefix, after string) (names []string, err error) {
	in := &s3.ListObjectsV2Input{Bucket: &s.bucket, Prefix: aws.String(s.prefix + prefix), Delimiter: aws.String("/")}
	if after != "" {
		in.StartAfter = aws.String(s.prefix + after)
	}
	// A page may have no name though more follow, for example if it has only nested prefixes.
	for {
		page, err := s.client.ListObjectsV2(ctx, in)
		if err != nil {
			return nil, s.failed("list", prefix, err)
		}
		for _, object := range page.Contents {
			name, ours := strings.CutPrefix(aws.ToString(object.Key), s.prefix)
			if !ours || !isName(name) {
				continue
			}
			if name == after && len(names) == 0 { // with versioning, SeaweedFS includes the key of start-after
				continue
			}
			if name <= after {
				return nil, s.failed("list", prefix, fmt.Errorf("the server lists %s after %s, want ascending order: %w", name, after, errors.ErrUnsupported))
			}
			names, after = append(names, name), name
		}
		if len(names) > 0 || !aws.ToBool(page.IsTruncated) {
			return names, nil
		}
		if next := aws.ToString(page.NextContinuationToken); next == "" || next == aws.ToString(in.ContinuationToken) {
			return nil, s.failed("list", prefix, errors.New("the server has more keys, but gives no new continuation token"))
		}
		in.ContinuationToken = page.NextContinuationToken
	}
}

// isName tells the objects of a store from other keys, such as the marker of a folder.
func isName(name string) bool {
	return name != "" && strings.Trim(name, "-0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz") == ""
}

func (s *store) Delete(ctx context.Context, name string) error {
	_, err := s.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &s.bucket, Key: aws.String(s.prefix + name)})
	if err != nil && code(err) != "NoSuchKey" {
		return s.failed("delete", name, err)
	}
	return nil
}

func (s *store) url(name string) string { return "s3://" + s.bucket + "/" + s.prefix + name }

// failed names the operation and the object in an error. The result is never [fs.ErrNotExist]: a
// missing file of credentials must not pass for a missing object.
func (s *store) failed(operation, name string, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		err = errors.New(err.Error())
	}
	var answer *smithyhttp.ResponseError
	if errors.As(err, &answer) {
		if region := answer.Response.Header.Get("X-Amz-Bucket-Region"); region != "" && region != s.client.Options().Region {
			err = fmt.Errorf("%w; the bucket is in the region %q", err, region)
		}
	}
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		err = fmt.Errorf("%w; AWS_CA_BUNDLE names a file with the CAs of the bucket", err)
	}
	return fmt.Errorf("s3store: %s %s: %w", operation, s.url(name), err)
}

// status returns the HTTP status in an error of the SDK, or 0.
func status(err error) int {
	var answer *smithyhttp.ResponseError
	if errors.As(err, &answer) {
		return answer.HTTPStatusCode()
	}
	return 0
}

// code returns the error code of S3 in an error of the SDK, or "". The status 404 alone does not
// tell a missing key from a missing bucket, or from a wrong endpoint.
func code(err error) string {
	var answer smithy.APIError
	if errors.As(err, &answer) {
		return answer.ErrorCode()
	}
	return ""
}
