package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"
)

func TestTwoRestoresOfOneEntryCountTheirOwnMessages(t *testing.T) {
	node := nodeWithQueue(t)
	runLines(t, "declare queue jobs --durable", "declare queue other --durable")
	warren(t, strings.Repeat("job\n", 10), "publish", "", "jobs")
	runLines(t, "purge jobs --yes")

	// The second command runs after the first has read the entry, and before its first step.
	second := sync.OnceFunc(func() {
		expectOutput(t, "trash restore jobs --to other --limit 4", 0, "restored 4 messages to queue other")
	})
	forward := httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: node.http}) }}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			second()
		}
		forward.ServeHTTP(w, r)
	}))
	defer proxy.Close()

	out := expectOutput(t, fmt.Sprint("trash restore jobs --http ", proxy.Listener.Addr()), 0, "restored 6 messages to queue jobs")
	if want := "another command restored 4 messages of entry 1"; !strings.Contains(out, want) {
		t.Errorf("got %q, want %q", out, want)
	}
	expectOutput(t, "explain jobs", 0, "6 ready")
}
