package cli

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/cmd/internal/host/config"
)

type health struct {
	HTTP    string        `name:"http" env:"WARREN_HEALTH_HTTP,WARREN_HTTP_ADDR" default:"127.0.0.1:15672" placeholder:"HOST:PORT" help:"HTTP address of the node. The default follows WARREN_BIND."`
	Live    bool          `help:"Check only that the process is alive, not that it knows a leader and has caught up."`
	Timeout time.Duration `default:"3s" help:"How long to wait for the response."`
	connectTLS
}

// Run queries the node's health endpoint and fails on any status other than 200.
func (h *health) Run(ctx context.Context, command *kong.Context, std Streams) error {
	if !config.IsGiven(command, "http") {
		h.HTTP = config.OnBoundHost(h.HTTP)
	}
	if h.Timeout <= 0 {
		return usageErrorf("--timeout %v: must be positive", h.Timeout)
	}
	if err := checkHTTPAddress(h.HTTP); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, h.Timeout)
	defer cancel()
	kind := "ready"
	if h.Live {
		kind = "live"
	}
	response, err := h.query(ctx, "/healthz/"+kind, std.Err)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("node at %s is not %s: %s", h.HTTP, kind, refusalText(response))
	}
	_, err = fmt.Fprintln(std.Out, kind)
	return err
}

// query requests a health endpoint. If TLS is only the default and fails, it tries plain text, which
// health endpoints always accept: a node that requires client certificates, for example, must not
// be restarted as unhealthy.
func (h *health) query(ctx context.Context, path string, warnings io.Writer) (*http.Response, error) {
	config, err := h.tlsConfig()
	if err == nil {
		var response *http.Response
		if response, err = h.get(ctx, path, config); err == nil {
			return response, nil
		}
	}
	if h.TLS != nil || h.tlsRequested() || nodeTLSDir() == "" {
		return nil, err
	}
	response, plainErr := h.get(ctx, path, nil)
	if plainErr != nil {
		return nil, err
	}
	warn(warnings, "checked without TLS: "+err.Error())
	return response, nil
}

func (h *health) get(ctx context.Context, path string, config *tls.Config) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, httpURL(config, h.HTTP, path), nil)
	if err != nil {
		return nil, err
	}
	response, err := doDirect(request, config)
	if err != nil {
		return nil, fmt.Errorf("no response from the node at %s: %w", h.HTTP, err)
	}
	return response, nil
}
