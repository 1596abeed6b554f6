package oauth

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func newTestClient(t *testing.T, c Config, client ClientConfig) *Client {
	t.Helper()
	made, err := NewClient(c, client)
	if err != nil {
		t.Fatal(err)
	}
	return made
}

// The bubble fails if a connection to the provider outlives its request.
func TestClientGivesUpOnASilentProvider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestClient(t, Config{Issuer: "https://127.0.0.1"}, ClientConfig{ID: "c",
			AuthorizationURL: "https://127.0.0.1/a", TokenURL: "https://127.0.0.1/t"})
		var dials atomic.Int32
		c.fetcher.transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
			dials.Add(1)
			near, far := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, far) }()
			return near, nil
		}
		for range 100 {
			if _, _, err := c.Begin(t.Context(), "", "", false); err != nil {
				t.Fatalf("with configured endpoints: %v", err)
			}
		}
		began := time.Now()
		if _, err := c.Renew(t.Context(), "", Credential{Text: "r"}); !errors.Is(err, ErrProviderDown) || time.Since(began) > grantTimeout {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
		if n := dials.Load(); n != 2 {
			t.Errorf("got %d connections, want one for discovery and one for the renewal", n)
		}
	})
}

func TestClientDistrustsTheProvidersAddresses(t *testing.T) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/document":
			_, _ = io.WriteString(w, `{"jwks_uri":"k","authorization_endpoint":"javascript:1","token_endpoint":"http://`+r.Host+`/token"}`)
		case "/token":
			http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
		default:
			t.Errorf("the provider got a request for %s", r.URL.Path)
		}
	}))
	defer provider.Close()
	issuer := Config{Issuer: provider.URL, DiscoveryURL: provider.URL + "/document"}
	if page, _, err := newTestClient(t, issuer, ClientConfig{ID: "c"}).Begin(t.Context(), "", "", false); err == nil {
		t.Errorf("the browser is sent to %s", page)
	}
	c := newTestClient(t, issuer, ClientConfig{ID: "c", Secret: "s", AuthorizationURL: provider.URL})
	if _, err := c.Renew(t.Context(), "", Credential{Text: "r"}); !errors.Is(err, ErrProviderDown) {
		t.Errorf("after a redirect, got %v", err)
	}
}

func TestTemporaryErrorIsNoRefusal(t *testing.T) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusBadRequest)
		_, _ = io.WriteString(w, `{"error":"`+r.FormValue("refresh_token")+`"}`)
	}))
	defer provider.Close()
	c := newTestClient(t, Config{}, ClientConfig{ID: "c", AuthorizationURL: provider.URL, TokenURL: provider.URL})
	for code, down := range map[string]bool{"temporarily_unavailable": true, "server_error": true, "invalid_grant": false} {
		if _, err := c.Renew(t.Context(), "", Credential{Text: code}); errors.Is(err, ErrProviderDown) != down {
			t.Errorf("%s: got %v", code, err)
		}
	}
}
