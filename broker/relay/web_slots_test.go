package relay

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster"
)

// delaying returns a handler that takes some time, and grants it.
func delaying(delay time.Duration) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(delay + time.Second))
		select {
		case <-time.After(delay):
		case <-r.Context().Done():
		}
	}
}

// unreadResponse is the response of a client that reads nothing until ctx ends.
type unreadResponse struct {
	*httptest.ResponseRecorder
	ctx    context.Context
	expire func()
}

func (u unreadResponse) Write([]byte) (int, error) {
	<-u.ctx.Done()
	return 0, os.ErrDeadlineExceeded
}

func (u unreadResponse) SetWriteDeadline(deadline time.Time) error {
	if !deadline.After(time.Now()) {
		u.expire()
	}
	return nil
}

// pipeNode is a Node whose streams work in virtual time.
type pipeNode struct{ *fakeNode }

func (n pipeNode) DialStream(_ context.Context, server string, kind cluster.StreamKind) (net.Conn, error) {
	near, far := net.Pipe()
	n.work.Go(func() { n.handlers[server][kind](cluster.Member{NodeID: n.name}, far) })
	return near, nil
}

// askBehindOthers sends a request through a follower, after many from other hosts. Those have
// different user names, are served by slow, and do not read their responses.
func askBehindOthers(t *testing.T, method, path string, hosts int, slow http.HandlerFunc) *httptest.ResponseRecorder {
	got := httptest.NewRecorder()
	synctest.Test(t, func(t *testing.T) {
		n := newFakeCluster()
		a, b, routes := &fakeNode{n, "a"}, pipeNode{&fakeNode{n, "b"}}, http.NewServeMux()
		routes.Handle(path, slow)
		routes.HandleFunc("/", func(http.ResponseWriter, *http.Request) {})
		leader, follower := NewWeb(a, a, routes, nil), NewWeb(b, b, nil, nil)
		n.lead("a")
		ctx, cancel := context.WithCancel(t.Context())
		var others sync.WaitGroup
		for i := range max(hosts, 4*webConnections/hosts) {
			others.Go(func() {
				r := httptest.NewRequestWithContext(ctx, method, path, nil)
				r.RemoteAddr = "198.51.100." + strconv.Itoa(i%hosts) + ":1"
				r.SetBasicAuth(strconv.Itoa(i), "")
				reading, expire := context.WithCancel(ctx)
				defer expire()
				follower.ServeHTTP(unreadResponse{httptest.NewRecorder(), reading, expire}, r)
			})
		}
		synctest.Wait()
		r := httptest.NewRequest(http.MethodDelete, "/", nil)
		r.RemoteAddr = "192.0.2.2:1"
		follower.ServeHTTP(got, r)
		cancel()
		others.Wait()
		follower.Close(t.Context())
		leader.Close(t.Context())
		n.work.Wait()
	})
	return got
}

func TestDelayedLoginsDoNotHoldAllConnectionsToLeader(t *testing.T) {
	if got := askBehindOthers(t, http.MethodGet, "/slow", 1, delaying(7*time.Second)); got.Code != http.StatusOK {
		t.Errorf("got %d %s", got.Code, got.Body)
	}
}

func longResponse(w http.ResponseWriter, _ *http.Request) {
	// With a length, the proxy starts no timer whose mutex would stop virtual time.
	w.Header().Set("Content-Length", strconv.Itoa(128<<10))
	_, _ = w.Write(make([]byte, 128<<10))
}

func TestStalledReadersDoNotHoldAllConnectionsToLeader(t *testing.T) {
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		if got := askBehindOthers(t, method, "/slow", webConnections, longResponse); got.Code != http.StatusOK {
			t.Errorf("%s: got %d %s", method, got.Code, got.Body)
		}
	}
}

func TestConnectionsToLeaderAreReservedForOtherHosts(t *testing.T) {
	if got := askBehindOthers(t, http.MethodPost, "/get", 1, longResponse); got.Code != http.StatusOK {
		t.Errorf("got %d %s", got.Code, got.Body)
	}
}

// The response to a get is never ended early, because it may hold messages that were consumed.
func TestBusyConnectionsToLeaderAreNamed(t *testing.T) {
	got := askBehindOthers(t, http.MethodPost, "/get", webConnections, longResponse)
	if text := got.Body.String(); got.Code != 503 || !strings.Contains(text, "are busy") || strings.Contains(text, "may have taken effect") {
		t.Errorf("got %d %s", got.Code, text)
	}
}
