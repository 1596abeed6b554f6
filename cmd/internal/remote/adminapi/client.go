package adminapi

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

const (
	defaultTimeout     = time.Minute
	defaultMaxResponse = 256 << 20
	retryPause         = 200 * time.Millisecond
)

// Config describes how to reach a cluster's management API. Only URLs is required.
type Config struct {
	// URLs are the base URLs of the nodes, such as http://host:15672. They may have a path prefix,
	// but no credentials.
	URLs []string

	User, Password string                                // Basic credentials, if User is set
	Token          func(context.Context) (string, error) // a Bearer token; overrides User
	TLS            *tls.Config                           // for https; nil trusts the system's CAs

	Timeout     time.Duration // limit for one attempt, including its response; default 1 minute
	RetryFor    time.Duration // how long to try again after a temporary failure; 0 tries each URL once
	MaxResponse int64         // bytes; default 256 MiB

	// Transport, if not nil, carries the requests in place of TCP and TLS.
	Transport http.RoundTripper

	// Explain may add advice to the error of a request. It must wrap the error.
	Explain func(error) error
}

// Client sends requests to one cluster.
type Client struct {
	config Config
	bases  []*url.URL
	next   *atomic.Uint32 // selects the base to try first; advanced by each temporary failure
	warn   func(string)   // may be nil
	reason string         // see WithReason
}

// New returns a client. It does not connect.
func New(c Config) (*Client, error) {
	if len(c.URLs) == 0 {
		return nil, errors.New("no address of the management API is known")
	}
	c.Timeout = cmp.Or(c.Timeout, defaultTimeout)
	c.MaxResponse = cmp.Or(c.MaxResponse, defaultMaxResponse)
	client := &Client{config: c, next: new(atomic.Uint32)}
	for _, text := range c.URLs {
		// The errors do not quote the URL, which may hold a password.
		base, err := url.Parse(strings.TrimSuffix(strings.TrimRight(text, "/"), "/api"))
		switch {
		case err != nil || base.Host == "" || base.Scheme != "http" && base.Scheme != "https":
			return nil, errors.New("the URL of a management API must look like http://HOST:15672")
		case base.User != nil || base.RawQuery != "" || base.Fragment != "":
			return nil, errors.New("the URL of a management API must not have credentials, a query or a fragment")
		}
		client.bases = append(client.bases, base)
	}
	return client, nil
}

// WithTimeout returns a client for the same cluster with another limit for one attempt.
func (c *Client) WithTimeout(limit time.Duration) *Client {
	other := *c
	other.config.Timeout = limit
	return &other
}

// WithoutWaiting returns a client for the same cluster that tries each node once.
func (c *Client) WithoutWaiting() *Client {
	other := *c
	other.config.RetryFor = 0
	return &other
}

// WithWarnings returns a client for the same cluster that passes the warnings in Warren's responses to warn.
func (c *Client) WithWarnings(warn func(text string)) *Client {
	other := *c
	other.warn = warn
	return &other
}

// WithReason returns a client for the same cluster that gives a reason to the connections that it closes.
func (c *Client) WithReason(reason string) *Client {
	other := *c
	other.reason = reason
	return &other
}

// Path joins and escapes segments: Path("queues", "/", "a") is "/api/queues/%2F/a".
func Path(segments ...string) string {
	path := "/api"
	for _, s := range segments {
		path += "/" + url.PathEscape(s)
	}
	return path
}

// Get is Do with the method GET.
func (c *Client) Get(ctx context.Context, path string, result any) error {
	return c.Do(ctx, http.MethodGet, path, nil, result)
}

// Do sends a request to a path from Path, to which a query may be appended. body is nil, a []byte
// that is sent as it is, or a value to encode as JSON. result is nil, a *[]byte that receives the
// response as it is, or a pointer to decode JSON into; an empty response leaves it unchanged.
//
// If a node is unreachable or has no leader, Do sends the request to the next node, so the request
// must be safe to repeat. A response with a status other than 2xx is returned as an *Error.
func (c *Client) Do(ctx context.Context, method, path string, body, result any) error {
	return c.do(ctx, method, path, body, result, c.retry)
}

// ErrMayHaveChanged marks a temporary failure of a request that Change has sent.
var ErrMayHaveChanged = errors.New("the request may have taken effect; check before repeating it")

// Change is like Do for a request whose repetition could undo a newer change. It waits until a node
// reaches the leader, and then sends the request once.
func (c *Client) Change(ctx context.Context, method, path string, body, result any) error {
	return c.do(ctx, method, path, body, result, c.once)
}

// once makes one attempt, at the first node that answers a harmless request.
func (c *Client) once(ctx context.Context, attempt func(base *url.URL) error) error {
	var reached *url.URL
	err := c.retry(ctx, func(base *url.URL) error {
		reached = base
		_, err := c.attempt(ctx, base, http.MethodGet, Path("whoami"), nil)
		return err
	})
	if Temporary(err) || Status(err) == http.StatusUnauthorized || err != nil && Status(err) == 0 {
		return err
	}
	if err = attempt(reached); Temporary(err) {
		return fmt.Errorf("%w (%w)", err, ErrMayHaveChanged)
	}
	return err
}

func (c *Client) do(ctx context.Context, method, path string, body, result any,
	send func(context.Context, func(base *url.URL) error) error) (err error) {
	content, isRaw := body.([]byte)
	if !isRaw && body != nil {
		if content, err = json.Marshal(body); err != nil {
			return err
		}
	}
	var data []byte
	err = send(ctx, func(base *url.URL) (err error) {
		data, err = c.attempt(ctx, base, method, path, content)
		return err
	})
	if err != nil {
		return c.explain(err)
	}
	if raw, ok := result.(*[]byte); ok {
		*raw = data
	} else if result != nil && len(data) > 0 {
		if err := json.Unmarshal(data, result); err != nil {
			return fmt.Errorf("the response to %s %s is not that of a management API: %w", method, path, err)
		}
	}
	return nil
}

func (c *Client) explain(err error) error {
	if c.config.Explain == nil {
		return err
	}
	return c.config.Explain(err)
}

// retry tries every node at least once, and goes on until RetryFor after the first failure.
func (c *Client) retry(ctx context.Context, attempt func(base *url.URL) error) error {
	var giveUp time.Time
	var reported error
	for attempts, at := 1, c.next.Load(); ; attempts, at = attempts+1, at+1 {
		err := attempt(c.bases[int(at)%len(c.bases)])
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case !Temporary(err):
			return err
		case attempts == 1:
			giveUp = time.Now().Add(c.config.RetryFor)
		}
		c.next.CompareAndSwap(at, at+1)
		if Status(err) != 0 || Status(reported) == 0 { // a response says more than a failed dial
			reported = err
		}
		if attempts%len(c.bases) != 0 {
			continue
		}
		if !time.Now().Before(giveUp) {
			return reported
		}
		if !poll.Sleep(ctx, retryPause) {
			return ctx.Err()
		}
	}
}

func (c *Client) attempt(ctx context.Context, base *url.URL, method, path string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, c.config.Timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, base.String()+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	if c.reason != "" {
		request.Header.Set("X-Reason", c.reason)
	}
	response, err := c.send(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	for _, header := range response.Header.Values("Warning") {
		if text, err := strconv.Unquote(strings.TrimPrefix(header, "299 warren ")); err == nil && c.warn != nil {
			c.warn(text)
		}
	}
	data, err := io.ReadAll(io.LimitReader(response.Body, c.config.MaxResponse+1))
	if err != nil {
		return nil, &unreachable{base.Host, err}
	}
	if int64(len(data)) > c.config.MaxResponse {
		return nil, fmt.Errorf("the response to %s %s exceeds %d bytes", method, path, c.config.MaxResponse)
	}
	return data, nil
}

// send adds the credentials to a request, and returns the response if its status is 2xx.
func (c *Client) send(request *http.Request) (*http.Response, error) {
	if err := c.authorize(request); err != nil {
		return nil, err
	}
	send := func(r *http.Request) (*http.Response, error) { return Direct(r, c.config.TLS) }
	if c.config.Transport != nil {
		send = c.config.Transport.RoundTrip
	}
	response, err := send(request)
	if err != nil {
		return nil, &unreachable{request.URL.Host, err}
	}
	if response.StatusCode/100 != 2 {
		defer response.Body.Close()
		return nil, readError(response)
	}
	return response, nil
}

func (c *Client) authorize(r *http.Request) error {
	switch {
	case c.config.Token != nil:
		token, err := c.config.Token(r.Context())
		r.Header.Set("Authorization", "Bearer "+token)
		return err
	case c.config.User != "":
		r.SetBasicAuth(c.config.User, c.config.Password)
	}
	return nil
}
