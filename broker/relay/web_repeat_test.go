package relay

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestProxyNeverRepeatsAChange(t *testing.T) {
	n := newFakeCluster()
	var changes atomic.Int32
	node := &fakeNode{n, "a"}
	leader := NewWeb(node, node, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			changes.Add(1)
			panic(http.ErrAbortHandler)
		}
	}), nil)
	follower := n.startWeb(t, "b")
	t.Cleanup(func() {
		n.kill("a")
		leader.Close(context.Background())
	})
	n.lead("a")
	for _, header := range []string{"Accept", "Idempotency-Key", "X-Idempotency-Key"} {
		serve := func(method string) string {
			r, w := httptest.NewRequest(method, "/api/queues/v/q/contents", nil), httptest.NewRecorder()
			r.Header.Set(header, "1")
			follower.Config.Handler.ServeHTTP(w, r)
			body, _ := io.ReadAll(w.Body)
			return string(body)
		}
		serve(http.MethodGet) // only a connection that was used before is retried
		if body := serve(http.MethodDelete); changes.Swap(0) != 1 || !strings.Contains(body, "may have taken effect") {
			t.Errorf("with %s: the change was repeated, or the response %q does not tell that it may have happened", header, body)
		}
	}
}
