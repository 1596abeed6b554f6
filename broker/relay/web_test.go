package relay

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// startWeb runs a Web on the named node. Its handler echoes the node's name and the request.
func (n *fakeCluster) startWeb(t *testing.T, name string) *httptest.Server {
	r := &fakeNode{n, name}
	w := NewWeb(r, r, http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, _ = io.WriteString(rw, strings.Join([]string{name, r.Method, r.URL.RequestURI(), r.Header.Get("Authorization"),
			r.RemoteAddr, r.Header.Get(peerHeader), string(body)}, " "))
	}), nil)
	s := httptest.NewServer(w)
	t.Cleanup(func() {
		n.kill(name)
		s.Close()
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		defer cancel()
		w.Close(ctx)
		n.work.Wait()
	})
	return s
}

func ask(t *testing.T, s *httptest.Server, path, body string) (status int, answer string) {
	t.Helper()
	r, err := http.NewRequest("PUT", s.URL+path, strings.NewReader(body))
	noError(t, err)
	r.Header.Set("Authorization", "Basic x")
	r.Header.Set(peerHeader, "10.0.0.1:1") // a forged client address, which must not reach the handler
	a, err := s.Client().Do(r)
	noError(t, err)
	defer a.Body.Close()
	b, err := io.ReadAll(a.Body)
	noError(t, err)
	return a.StatusCode, string(b)
}

func TestHTTPRequestsAreProxiedToLeader(t *testing.T) {
	n := newFakeCluster()
	a, b := n.startWeb(t, "a"), n.startWeb(t, "b")
	for _, leader := range []string{"a", "b", "a"} {
		n.lead(leader)
		for _, at := range []*httptest.Server{a, b} {
			status, got := ask(t, at, "/api/queues/%2F/a%2fb", "{}")
			if want := leader + " PUT /api/queues/%2F/a%2fb Basic x 127.0.0.1:"; status != 200 || !strings.HasPrefix(got, want) || !strings.HasSuffix(got, " {}") {
				t.Errorf("got %d %q, want %q", status, got, want)
			}
			if strings.Contains(got, "10.0.0.1") {
				t.Errorf("the client's forged address reached the handler: %q", got)
			}
		}
	}
	n.lead("nobody")
	if status, got := ask(t, b, "/api/overview", ""); status != 503 || !strings.Contains(got, `"reason":`) {
		t.Errorf("got %d %q, want 503", status, got)
	}
	n.lead("")
	began := time.Now()
	if status, got := ask(t, b, "/api/overview", ""); status != 503 || !strings.Contains(got, "has no leader") {
		t.Errorf("got %d %q, want 503", status, got)
	}
	if took := time.Since(began); took > testTimeout {
		t.Errorf("without a leader the response took %v", took)
	}
}
