package adminapi

import (
	"context"
	"encoding/json"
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
	logStallTimeout      = 10 * time.Second
	uploadStallTimeout   = 5 * time.Minute // includes the wait for the response
)

// ErrOutcomeUnknown marks a restore that failed after the whole backup was sent, without a refusal
// from the cluster. The cluster has then loaded either all of it or none.
var ErrOutcomeUnknown = errors.New("the outcome of the restore is unknown")

// Backup returns the backup file of the first node that begins to send one. The caller must close
// it. A node that disconnects causes io.ErrUnexpectedEOF.
func (c *Client) Backup(ctx context.Context) (file io.ReadCloser, err error) {
	err = c.retry(ctx, func(base *url.URL) (err error) {
		file, err = c.download(ctx, base.String()+Path("backup"), downloadStallTimeout)
		return err
	})
	if err != nil {
		return nil, c.explain(err)
	}
	return file, nil
}

// goneRounds is how often every address must lack a log entry. One may lead to several nodes.
const goneRounds = 5

// Log returns the log stream of the first node that has the entry at an index. The caller must close
// it. The error has status 410 if all nodes lack the entry, or if one does and the others do not send it
// within RetryFor.
func (c *Client) Log(ctx context.Context, from uint64) (stream io.ReadCloser, err error) {
	var gone error
	refusals := 0 // consecutive responses with that status
	err = c.retry(ctx, func(base *url.URL) (err error) {
		stream, err = c.download(ctx, fmt.Sprintf("%s%s?from=%d", base, Path("log"), from), logStallTimeout)
		if Status(err) != http.StatusGone {
			refusals = 0
		}
		switch Status(err) {
		case http.StatusGone:
			if gone, refusals = err, refusals+1; refusals == goneRounds*len(c.bases) {
				return err
			}
			return &Error{Status: http.StatusServiceUnavailable, Reason: err.Error()}
		case http.StatusNotFound: // as during an upgrade
			return &Error{Status: http.StatusServiceUnavailable,
				Reason: base.Host + " has no route for the log: upgrade every node"}
		}
		return err
	})
	switch {
	case err == nil:
		return stream, nil
	case gone != nil && Temporary(err):
		return nil, gone
	}
	return nil, c.explain(err)
}

func (c *Client) download(ctx context.Context, address string, stall time.Duration) (*download, error) {
	t := newTransfer(ctx, c.config.Timeout)
	response, err := c.sendStream(t.ctx, http.MethodGet, address, nil)
	if err != nil {
		t.end()
		return nil, err
	}
	t.allow(0)
	return &download{transfer: t, body: response.Body, limit: max(c.config.Timeout, stall), next: c.next, node: c.next.Load()}, nil
}

// CheckRestore returns an error unless the cluster would accept a restore.
func (c *Client) CheckRestore(ctx context.Context, o RestoreOptions) error {
	err := c.retry(ctx, func(base *url.URL) error {
		ctx, cancel := context.WithTimeout(ctx, c.config.Timeout)
		defer cancel()
		response, err := c.sendStream(ctx, http.MethodGet, base.String()+o.path(), nil)
		if err != nil {
			return err
		}
		return response.Body.Close()
	})
	if err != nil {
		return c.explain(err)
	}
	return nil
}

// RestoreOptions holds the query parameters of a restore.
type RestoreOptions struct{ Replace, ContinueClock bool }

func (o RestoreOptions) path() string {
	query := url.Values{"hold-links": {"true"}} // a leader of 0.6.0 would otherwise start them
	for name, set := range map[string]bool{"replace": o.Replace, "continue-clock": o.ContinueClock} {
		if set { // earlier releases refuse the parameters that they do not know
			query.Set(name, "true")
		}
	}
	return (&url.URL{Path: Path("restore"), RawQuery: query.Encode()}).String()
}

// Restored is a cluster's response to a restore.
type Restored struct {
	Messages  uint64 `json:"messages"`
	HeldLinks int    `json:"held_links"`
	Expired   *int   `json:"expired"`            // nil from earlier releases
	Hold      *Hold  `json:"hold"`               // nil if the cluster cannot hold messages for their consumers
	Exclusive uint64 `json:"exclusive_messages"` // dropped with their queues, and not in Messages

	DiscardedTrash uint64 `json:"discarded_trash"` // messages that were in the cluster's own trash

	Links []struct{ Component, Vhost, Name string } // the first of the HeldLinks
}

// Hold describes what the end of a restore's hold removes. Removals lists the largest of the
// Objects.
type Hold struct {
	Until    time.Time
	Objects  int
	Messages uint64
	Removals []struct {
		Kind, Vhost, Name string
		Messages          uint64
	}
}

// Restore sends a backup file, once, to the node that answered the last request. After an error the
// cluster is unchanged, unless the error wraps ErrOutcomeUnknown. A read of file must end when ctx
// does.
func (c *Client) Restore(ctx context.Context, file io.Reader, o RestoreOptions) (Restored, error) {
	return c.upload(ctx, o.path(), file)
}

// RestoreQueue sends a stream of messages for a new queue, in the manner of Restore. After an error,
// the queue may exist with some of them.
func (c *Client) RestoreQueue(ctx context.Context, vhost, queue string, messages io.Reader) (Restored, error) {
	return c.upload(ctx, Path("restore", vhost, queue), messages)
}

func (c *Client) upload(ctx context.Context, path string, file io.Reader) (r Restored, err error) {
	limit := max(c.config.Timeout, uploadStallTimeout)
	body := &upload{transfer: newTransfer(ctx, limit), file: file, limit: limit}
	defer body.end()
	base := c.bases[int(c.next.Load())%len(c.bases)]
	response, err := c.sendStream(body.ctx, http.MethodPost, base.String()+path, body)
	if err == nil {
		defer response.Body.Close()
		if err = json.NewDecoder(io.LimitReader(response.Body, maxErrorBytes)).Decode(&r); err == nil {
			return r, nil
		}
	}
	body.state.CompareAndSwap(uploading, abandoned)
	if refused := Status(err)/100 == 4; !refused && body.state.Load() == uploaded {
		return r, fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
	}
	return r, err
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
	next  *atomic.Uint32 // Client.next
	node  uint32         // its value for this download
}

func (d *download) Read(b []byte) (int, error) {
	d.allow(d.limit)
	defer d.allow(0)
	n, err := d.body.Read(b)
	if err != nil && err != io.EOF {
		d.next.Store(d.node + 1) // the next request begins at another node
	}
	return n, err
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
		u.state.CompareAndSwap(uploading, uploaded)
		if u.state.Load() == abandoned {
			return 0, context.Canceled
		}
	}
	return n, err
}
