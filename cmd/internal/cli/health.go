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
	Live    bool          `help:"Ask only whether the process lives, not whether it knows a leader and is caught up."`
	Timeout time.Duration `default:"3s" help:"How long to wait for the answer."`
}

// Run asks; anything but 200 is a failure.
func (h *health) Run(ctx context.Context, std Streams) error {
	if h.Timeout <= 0 {
		return wrong("--timeout %v: it must be above zero", h.Timeout)
	}
	if u, isURL := asURL(h.HTTP); isURL {
		return wrong("--http takes no URL: give HOST:PORT, for example %s", withPort(u.Hostname(), cmp.Or(u.Port(), "15672")))
	}
	if _, _, err := net.SplitHostPort(h.HTTP); err != nil {
		return wrong("--http %s: it must be HOST:PORT, for example %s", h.HTTP, withPort(h.HTTP, "15672"))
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
	answer, err := askNode(request)
	var failed *url.Error // which says the address once more
	if errors.As(err, &failed) {
		err = failed.Err
	}
	if err != nil {
		return fmt.Errorf("no answer from the node at %s: %w", h.HTTP, err)
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		var refusal struct{ Message string }
		_ = json.NewDecoder(io.LimitReader(answer.Body, 4<<10)).Decode(&refusal) // without it the status is shown
		return fmt.Errorf("node at %s is not %s: %s", h.HTTP, kind, cmp.Or(refusal.Message, answer.Status))
	}
	_, err = fmt.Fprintln(std.Out, kind)
	return err
}

// askNode sends a request to a node: directly, whatever proxy the environment names. That one is for the way out of the network;
// Docker gives it to every container, and a health check that went there would have a healthy node ended.
func askNode(request *http.Request) (*http.Response, error) {
	direct := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	return direct.Do(request)
}
