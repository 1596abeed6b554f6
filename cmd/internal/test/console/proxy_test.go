//go:build browser

package console

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
)

// proxy serves a node under the prefixes /a and /b.
type proxy struct {
	*httptest.Server
	fault atomic.Pointer[fault]
}

// fault may answer a request in place of the node, and reports whether it did.
type fault func(http.ResponseWriter, *http.Request) bool

func (p *proxy) inject(f fault) { p.fault.Store(&f) }

func startProxy(c *cluster) *proxy {
	p, mux := new(proxy), http.NewServeMux()
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.HTTP()[0]})
	for _, prefix := range []string{"/a", "/b"} {
		mux.Handle(prefix+"/", http.StripPrefix(prefix, node))
	}
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f := p.fault.Load(); f == nil || !(*f)(w, r) {
			mux.ServeHTTP(w, r)
		}
	}))
	c.t.Cleanup(p.Close)
	return p
}

func (p *proxy) openLoginForm(t *testing.T) *tab {
	b := newTab(t, p.URL+"/a/")
	must(t, b.page.Navigate(b.base))
	return b
}

func TestBehindAProxy(t *testing.T) {
	c := startCluster(t, 1, "--loopback-users", "none", "--status-access", "open") // a proxy is not local
	c.api("PUT", "queues/%2F/orders", "")

	t.Run("each prefix has its own session", func(t *testing.T) {
		p := startProxy(c)
		p.inject(func(_ http.ResponseWriter, r *http.Request) bool {
			if strings.HasPrefix(r.URL.Path, "/b/") && len(r.Cookies()) > 0 {
				t.Errorf("%s got the key of the session at /a/", r.URL.Path)
			}
			return false
		})
		b := p.openLoginForm(t)
		b.logIn("guest", "guest")
		must(t, b.page.Navigate(p.URL+"/b/"))
		b.see("User name")
		must(t, b.page.Navigate(p.URL+"/a/#/queues/%2F/orders"))
		b.see("orders", "Log out")
	})

	t.Run("a token that is refused for its size is not kept", func(t *testing.T) {
		p := startProxy(c)
		p.inject(func(w http.ResponseWriter, r *http.Request) bool {
			tooLarge := len(r.Header.Get("Warren-Session")) > len("none")
			if tooLarge {
				w.WriteHeader(http.StatusRequestHeaderFieldsTooLarge)
			}
			return tooLarge
		})
		b := p.openLoginForm(t)
		b.expectStatus(431)
		b.fill("User name", "guest")
		b.fill("Password", "guest")
		b.click("Log in")
		b.see("status 431")
		must(t, b.page.Reload())
		b.see("User name")
	})

	t.Run("polling outlasts a truncated response, and logout a silent node", func(t *testing.T) {
		p := startProxy(c)
		var truncated atomic.Bool
		p.inject(func(w http.ResponseWriter, r *http.Request) bool {
			switch {
			case r.Method == http.MethodDelete:
				<-r.Context().Done()
			case r.URL.Path == "/a/api/queues" && !truncated.Swap(true):
				w.Header().Set("Content-Length", "100")
				_, _ = io.WriteString(w, "{")
			default:
				return false
			}
			return true
		})
		b := p.openLoginForm(t)
		b.expectError("ERR_CONTENT_LENGTH_MISMATCH")
		b.logIn("guest", "guest")
		b.visit("#/queues")
		b.see("orders")
		b.click("Log out")
		b.see("User name", "has not confirmed the end of the session")
	})

	t.Run("a node that cannot check the session leads to the status page", func(t *testing.T) {
		p := startProxy(c)
		p.inject(func(w http.ResponseWriter, r *http.Request) bool {
			atSession := r.URL.Path == "/a/v1/session"
			if atSession {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			return atSession
		})
		b := p.openLoginForm(t)
		b.expectStatus(503, 404) // the status page has no icon
		b.click("See what is wrong")
		b.control("a", "/healthz/live")
	})
}
