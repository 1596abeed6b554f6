package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

const (
	firstRetryPause = 50 * time.Millisecond
	maxRetryPause   = 5 * time.Second
	noticeInterval  = 30 * time.Second
)

var errReplaced = errors.New("the object was replaced during its download")

// outage is a period in which a read makes no progress. The zero value has not begun.
type outage struct{ began time.Time }

// retry reports whether a failed read is to be repeated, and first pauses. A store that has never
// accepted a connection is not retried, because its address is probably wrong.
func (s *s3) retry(ctx context.Context, o *outage, err error) bool {
	if o.began.IsZero() {
		o.began = time.Now()
	}
	lasted := time.Since(o.began)
	permanent := Misconfigured(err) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrCold) || errors.Is(err, errReplaced)
	if permanent || lasted >= s.config.RetryFor || !s.reached.Load() || ctx.Err() != nil {
		return false
	}
	last := s.noticed.Load()
	due := s.config.Retrying != nil && (last == nil || time.Since(*last) >= noticeInterval)
	if due && s.noticed.CompareAndSwap(last, new(time.Now())) {
		s.config.Retrying(err)
	}
	return poll.Sleep(ctx, min(firstRetryPause+lasted/2, maxRetryPause))
}

// download is an object's content, which it reads from as many responses as necessary. Close may
// interrupt Read.
type download struct {
	store  *s3
	ctx    context.Context
	cancel context.CancelFunc
	name   string

	body   io.ReadCloser // nil after a failure
	etag   string
	size   int64 // -1 if it is unknown
	offset int64
	outage outage
	err    error // final
}

func (s *s3) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	d := &download{store: s, name: name}
	d.ctx, d.cancel = context.WithCancel(ctx)
	d.connect()
	if d.err != nil {
		d.cancel()
		return nil, d.err
	}
	return d, nil
}

// connect sets either body or err.
func (d *download) connect() {
	for d.body == nil && d.err == nil {
		if err := d.request(); err != nil {
			d.fail(err)
		}
	}
}

func (d *download) fail(err error) {
	if d.body != nil {
		_ = d.body.Close()
		d.body = nil
	}
	if err = d.store.describe("read", d.name, err); !d.store.retry(d.ctx, &d.outage, err) {
		d.err = err
	}
}

// request opens the content from the offset on.
func (d *download) request() error {
	var options minio.GetObjectOptions
	if d.offset > 0 {
		_ = options.SetRange(d.offset, 0) // fails only for a negative offset
	}
	body, info, header, err := minio.Core{Client: d.store.client}.GetObject(d.ctx, d.store.bucket, d.store.prefix+d.name, options)
	d.body = body
	switch refusal := minio.ToErrorResponse(err); {
	case refusal.Code == minio.NoSuchKey:
		return fs.ErrNotExist
	case refusal.Code == "InvalidObjectState":
		return ErrCold
	case refusal.StatusCode == http.StatusRequestedRangeNotSatisfiable:
		return errReplaced
	case err != nil:
	case d.offset == 0:
		d.etag, d.size = info.ETag, info.Size
	case info.ETag != d.etag:
		return errReplaced
	case header.Get("Content-Range") == "":
		if _, err := io.CopyN(io.Discard, body, d.offset); err != nil {
			return fmt.Errorf("the server ignored the range, and its response was cut: %v", err)
		}
	}
	return err
}

func (d *download) Read(b []byte) (n int, err error) {
	for d.connect(); d.err == nil; d.connect() {
		n, err = d.body.Read(b)
		if n > 0 {
			d.offset, d.outage = d.offset+int64(n), outage{}
		}
		if err == io.EOF && d.offset >= d.size {
			_, d.err = d.body.Close(), io.EOF
		} else if err != nil {
			// Decoders would take a wrapped io.ErrUnexpectedEOF for a truncated object.
			d.fail(fmt.Errorf("the download was cut after %d bytes: %v", d.offset, err))
		}
		if n > 0 || err == nil {
			return n, nil
		}
	}
	return 0, d.err
}

// Close releases the connection by cancelling its request.
func (d *download) Close() error {
	d.cancel()
	return nil
}
