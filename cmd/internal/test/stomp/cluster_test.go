//go:build clients

package stomp

import (
	"context"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-rod/rod"
	"github.com/go-rod/rod/lib/proto"

	"github.com/warrenmq/warren/cmd/internal/test/chromium"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// patience limits each test.
const patience = 4 * time.Minute

var must = proctest.Must

// cluster is the nodes of a test, a site whose pages may connect to them, and a browser.
type cluster struct {
	*testing.T
	ctx     context.Context
	fail    context.CancelCauseFunc // ends ctx; any goroutine may call it
	nodes   proctest.Cluster
	site    *http.ServeMux
	origin  string
	browser *rod.Browser
}

func startCluster(t *testing.T, size int) *cluster {
	c := &cluster{T: t, site: http.NewServeMux()}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	c.ctx, c.fail = context.WithCancelCause(ctx)

	c.site.Handle("/", http.FileServer(http.Dir("testdata")))
	for _, file := range filepath.SplitList(proctest.Env(t, "BUNDLES")) {
		c.site.Handle("/"+filepath.Base(file), http.FileServer(http.Dir(filepath.Dir(file))))
	}
	server := httptest.NewServer(c.site)
	t.Cleanup(server.Close)
	c.origin = server.URL

	browser, stop, err := chromium.Start()
	must(t, err)
	t.Cleanup(stop)
	c.browser = browser.Context(ctx)

	c.nodes = proctest.New(t, proctest.Binary(t), size, "--websocket-origins", c.origin)
	must(t, c.nodes.EnableMQTT())
	must(t, c.nodes.EnableSTOMP())
	must(t, c.nodes.Form(ctx))
	for _, address := range c.nodes.STOMP() {
		proctest.AwaitSTOMP(t, address)
	}
	return c
}

// open loads a page of the site.
func (c *cluster) open(path string) *rod.Page {
	page, err := c.browser.Page(proto.TargetCreateTarget{})
	must(c, err)
	must(c, page.Navigate(c.origin+path))
	must(c, page.WaitLoad())
	return page
}

// take receives from a channel, unless a client fails or the time is up.
func take[T any](c *cluster, what string, from <-chan T) (v T) {
	c.Helper()
	select {
	case v = <-from:
	case <-c.ctx.Done():
		c.Fatalf("waiting for %s: %v", what, context.Cause(c.ctx))
	}
	return v
}
