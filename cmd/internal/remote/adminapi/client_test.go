package adminapi

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func serve(t *testing.T, handle http.HandlerFunc) *httptest.Server {
	s := httptest.NewServer(handle)
	t.Cleanup(s.Close)
	return s
}

func mustNew(t *testing.T, c Config) *Client {
	client, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

func TestRequestOutlastsDeadNodeAndElection(t *testing.T) {
	dead := serve(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	var calls atomic.Int32
	live := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if calls.Add(1) == 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		user, password, _ := r.BasicAuth()
		fmt.Fprintf(w, `"%s %s %s"`, user, password, r.URL.EscapedPath())
	})
	c := mustNew(t, Config{URLs: []string{dead.URL, live.URL + "/prefix/api/"}, User: "u", Password: "p", RetryFor: time.Minute})
	var got string
	if err := c.Get(t.Context(), Path("queues", "/"), &got); err != nil || got != "u p /prefix/api/queues/%2F" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestFailures(t *testing.T) {
	s := serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/api/refused":
			http.Error(w, `{"reason":"the cause"}`, http.StatusBadRequest)
		case "/api/leaderless":
			http.Error(w, "<html>", http.StatusServiceUnavailable)
		case "/api/moved":
			http.Redirect(w, r, "/api/page", http.StatusFound)
		case "/api/page":
			fmt.Fprint(w, "<html>")
		default:
			fmt.Fprint(w, strings.Repeat(" ", 101))
		}
	})
	c := mustNew(t, Config{URLs: []string{s.URL}, MaxResponse: 100})
	for path, want := range map[string]string{"refused": "400 the cause", "leaderless": "503 HTTP status 503",
		"moved": "302", "page": "not that of a management API", "large": "exceeds 100 bytes"} {
		err := c.Do(t.Context(), http.MethodPost, Path(path), 1, new(int))
		if got := fmt.Sprint(Status(err), " ", err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
}

func TestCredentialsStayPrivate(t *testing.T) {
	for _, url := range []string{"http://u:secret@host", "http://u:secret@host:x", "u:secret@host"} {
		if _, err := New(Config{URLs: []string{url}}); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v", url, err)
		}
	}
	plain := serve(t, func(http.ResponseWriter, *http.Request) { t.Error("the redirect to plain text was followed") })
	secure := httptest.NewTLSServer(http.RedirectHandler(plain.URL, http.StatusTemporaryRedirect))
	defer secure.Close()
	c := mustNew(t, Config{URLs: []string{secure.URL}, User: "u", Password: "secret",
		TLS: secure.Client().Transport.(*http.Transport).TLSClientConfig})
	if err := c.Get(t.Context(), Path("whoami"), nil); Status(err) != http.StatusTemporaryRedirect {
		t.Errorf("got %v", err)
	}
}
