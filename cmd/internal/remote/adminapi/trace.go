package adminapi

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// traceStallTimeout is three times the interval of a trace's heartbeats.
const traceStallTimeout = 15 * time.Second

// Trace returns the JSON lines of a message trace from the first node that begins one. The caller
// must close it. Reading fails when heartbeats stop, and the next call then begins at another node.
func (c *Client) Trace(ctx context.Context, vhost string, filter url.Values) (io.ReadCloser, error) {
	var stream *download
	err := c.retry(ctx, func(base *url.URL) (err error) {
		stream, err = c.download(ctx, base.String()+Path("trace", vhost)+"?"+filter.Encode(), 0)
		return err
	})
	switch {
	case Status(err) == http.StatusNotFound && err.Error() == "Not Found":
		return nil, errors.New("the cluster cannot trace messages: upgrade every node")
	case Status(err) == http.StatusBadRequest && strings.HasPrefix(err.Error(), `unknown query parameter "correlation_id"`):
		return nil, errors.New("the leader's release cannot select by correlation ID: upgrade every node")
	case err != nil:
		return nil, c.explain(err)
	}
	stream.limit = traceStallTimeout // even if Timeout is longer
	return stream, nil
}
