package adminapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"
)

// A transfer may take any time while it makes progress. These are the least limits on a pause.
const (
	downloadStallTimeout = time.Minute
	uploadStallTimeout   = 5 * time.Minute // includes the wait for the response
)

// ErrOutcomeUnknown marks a restore that failed after the whole backup was sent, without a refusal
// from the cluster. The cluster has then loaded either all of it or none.
var ErrOutcomeUnknown = errors.New("the outcome of the restore is unknown")

// Backup returns the backup file of the first node that begins to send one. The caller must close
// it. A node that disconnects causes io.ErrUnexpectedEOF.
func (c *Client) Backup(ctx context.Context) (file io.ReadCloser, err error) {
	err = c.retry(ctx, func(base *url.URL) error {
		t := newTransfer(ctx, c.config.Timeout)
		response, err := c.sendStream(t.ctx, http.MethodGet, base.String()+Path("backup"), nil)
		if err != nil {
			t.end()
			return err
		}
		t.allow(0)
		file = &download{t, response.Body, max(c.config.Timeout, downloadStallTimeout)}
		return nil
	})
	if err != nil {
		return nil, c.explain(err)
	}
	return file, nil
}

// CheckRestore returns an error unless the cluster would accept a restore.
func (c *Client) CheckRestore(ctx context.Context) error { return c.Get(ctx, Path("restore"), nil) }

// Restore sends a backup file, once, to the node that answered the last request. After an error the
// cluster is unchanged, unless the error wraps ErrOutcomeUnknown. A read of file must end when ctx
// does.
func (c *Client) Restore(ctx context.Context, file io.Reader) error {
	limit := max(c.config.Timeout, uploadStallTimeout)
	body := &upload{transfer: newTransfer(ctx, limit), file: file, limit: limit}
	defer body.end()
	base := c.bases[int(c.next.Load())%len(c.bases)]
	response, err := c.sendStream(body.ctx, http.MethodPost, base.String()+Path("restore"), body)
	if err == nil {
		_ = response.Body.Close() // the status says it all
		return nil
	}
	body.state.CompareAndSwap(uploading, abandoned)
	if refused := Status(err)/100 == 4; !refused && body.state.Load() == uploaded {
		return fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
	}
	return err
}

func (c *Client) sendStream(ctx context.Context, method, address string, body io.Reader) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, address, body)
	if err != nil {
		return nil, err
	}
	if body != nil {
		request.Header.Set("Content-Type", "application/octet-stream")
	}
	return c.send(request)
}

// transfer cancels a request that makes no progress.
type transfer struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
}

var errStalled = errors.New("timed out without progress")

func newTransfer(ctx context.Context, limit time.Duration) *transfer {
	ctx, cancel := context.WithCancelCause(ctx)
	return &transfer{ctx, cancel, time.AfterFunc(limit, func() { cancel(errStalled) })}
}

// allow sets the time until the next progress. 0 means no limit.
func (t *transfer) allow(limit time.Duration) {
	if limit == 0 {
		t.timer.Stop()
	} else {
		t.timer.Reset(limit)
	}
}

func (t *transfer) end() {
	t.allow(0)
	t.cancel(nil)
}

// download is a response body with a limit on each read.
type download struct {
	*transfer
	body  io.ReadCloser
	limit time.Duration
}

func (d *download) Read(b []byte) (int, error) {
	d.allow(d.limit)
	defer d.allow(0)
	return d.body.Read(b)
}

func (d *download) Close() error {
	defer d.end()
	return d.body.Close()
}

// The states of an upload.
const (
	uploading = iota
	uploaded  // the end of the body may have reached the node
	abandoned // the end of the body will never be sent
)

// upload is a request body of unknown length. A node commits a restore only at the body's end.
type upload struct {
	*transfer
	file  io.Reader
	limit time.Duration
	state atomic.Int32
}

func (u *upload) Read(b []byte) (int, error) {
	n, err := u.file.Read(b)
	if u.ctx.Err() == nil {
		u.allow(u.limit)
	}
	if err == io.EOF {
		if u.state.CompareAndSwap(uploading, uploaded); u.state.Load() == abandoned {
			return 0, context.Canceled
		}
	}
	return n, err
}
