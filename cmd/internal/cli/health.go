package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"
)

type health struct {
	HTTP    string        `name:"http" env:"WARREN_HEALTH_HTTP,WARREN_HTTP_ADDR" default:"127.0.0.1:15672" placeholder:"HOST:PORT" help:"HTTP address of the node."`
	Live    bool          `help:"Check only that the process is alive, not that it knows a leader and has caught up."`
	Timeout time.Duration `default:"3s" help:"How long to wait for the response."`
}

// Run queries the node's health endpoint and fails on any status other than 200.
func (h *health) Run(ctx context.Context, std Streams) error {
	if h.Timeout <= 0 {
		return usageErrorf("--timeout %v: must be positive", h.Timeout)
	}
	if u, isURL := asURL(h.HTTP); isURL {
		return usageErrorf("--http does not accept URLs: give HOST:PORT, for example %s", withPort(u.Hostname(), cmp.Or(u.Port(), "15672")))
	}
	if _, _, err := net.SplitHostPort(h.HTTP); err != nil {
		return usageErrorf("--http %s: must be HOST:PORT, for example %s", h.HTTP, withPort(h.HTTP, "15672"))
	}
	ctx, cancel := context.WithTimeout(ctx, h.Timeout)
	defer cancel()
	kind := "ready"
	if h.Live {
		kind = "live"
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+h.HTTP+"/healthz/"+kind, nil)
	if err != nil {
		return err
	}
	response, err := doDirect(request)
	var failed *url.Error // unwrapped because its text repeats the address
	if errors.As(err, &failed) {
		err = failed.Err
	}
	if err != nil {
		return fmt.Errorf("no response from the node at %s: %w", h.HTTP, err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		var errorBody struct{ Message string }
		// If the body cannot be decoded, the HTTP status is shown instead.
		_ = json.NewDecoder(io.LimitReader(response.Body, 4<<10)).Decode(&errorBody)
		return fmt.Errorf("node at %s is not %s: %s", h.HTTP, kind, cmp.Or(errorBody.Message, response.Status))
	}
	_, err = fmt.Fprintln(std.Out, kind)
	return err
}

// doDirect sends an HTTP request to a node, ignoring any proxy set in the environment. Docker
// passes the host's proxy to every container, and a health check sent through the proxy would fail
// and get a healthy node restarted.
func doDirect(request *http.Request) (*http.Response, error) {
	direct := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	return direct.Do(request)
}
