package webtest

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
)

const (
	// Root is the name of the default user.
	Root = "root"
	// Password is the password of Root, and of the users whose hash is Hash.
	Password = "test12"
	// Hash is a salted SHA-256 hash, which is fast to check.
	Hash = "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR"
)

// Client sends requests to one node.
type Client struct {
	t       *testing.T
	http    *http.Client
	address string
	header  http.Header
}

// Client returns a client without credentials that connects to a node from the given host.
func (c *Cluster) Client(host string, to *nodetest.Node) Client {
	machine := c.Net.Machine(host)
	transport := &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return machine.Dial(ctx, address)
	}}
	c.t.Cleanup(transport.CloseIdleConnections)
	return Client{c.t, &http.Client{Transport: transport}, to.HTTPAddr(), http.Header{}}
}

// With returns a client that also sends a header.
func (c Client) With(name, value string) Client {
	c.header = c.header.Clone()
	c.header.Set(name, value)
	return c
}

// Login returns a client that sends Basic credentials.
func (c Client) Login(user, password string) Client {
	return c.With("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user+":"+password)))
}

// As is Login with Password.
func (c Client) As(user string) Client { return c.Login(user, Password) }

// Response is an HTTP response with its body read.
type Response struct {
	Status int
	Header http.Header
	Body   string
}

// Do sends a request.
func (c Client) Do(method, path, body string) Response {
	c.t.Helper()
	return c.Stream(method, path, strings.NewReader(body))
}

// Stream is like Do, but sends the body as it is read.
func (c Client) Stream(method, path string, body io.Reader) Response {
	c.t.Helper()
	r, err := http.NewRequest(method, "http://"+c.address+path, body)
	if err != nil {
		c.t.Fatal(err)
	}
	r.Header = c.header
	response, err := c.http.Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	return Response{response.StatusCode, response.Header, string(text)}
}

// Must sends a request and ends the test unless it succeeds.
func (c Client) Must(method, path, body string) Response {
	c.t.Helper()
	r := c.Do(method, path, body)
	if r.Status >= http.StatusMultipleChoices {
		c.t.Fatalf("%s %s %s: %d %s", method, path, body, r.Status, r.Body)
	}
	return r
}

// Expect sends a request and checks the status and a part of the body.
func (c Client) Expect(method, path, body string, status int, part string) Response {
	c.t.Helper()
	r := c.Do(method, path, body)
	if r.Status != status || !strings.Contains(r.Body, part) {
		c.t.Errorf("%s %s %.200s: %d %.500s, want %d with %s", method, path, body, r.Status, r.Body, status, part)
	}
	return r
}

// PutUser creates or replaces a user who has Password.
func (c Client) PutUser(name, tags string) {
	c.t.Helper()
	c.Must(http.MethodPut, "/api/users/"+name, fmt.Sprintf(`{"password_hash":%q,"tags":%q}`, Hash, tags))
}

// Permit sets a user's permission patterns in a vhost.
func (c Client) Permit(vhost, user, configure, write, read string) {
	c.t.Helper()
	c.Must(http.MethodPut, "/api/permissions/"+vhost+"/"+user,
		fmt.Sprintf(`{"configure":%q,"write":%q,"read":%q}`, configure, write, read))
}
