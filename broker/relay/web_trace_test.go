package relay

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const traceBeat = 5 * time.Second

// traceCluster is a follower, and a leader that writes a line to each trace every traceBeat.
type traceCluster struct {
	*fakeCluster
	follower *http.Server
	client   http.Client
	open     atomic.Int32 // traces on the leader
}

func (c *traceCluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.open.Add(1)
	defer c.open.Add(-1)
	for isTrace(r) && r.Context().Err() == nil {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(time.Minute))
		_, _ = io.WriteString(w, "\n")
		_ = http.NewResponseController(w).Flush()
		select {
		case <-time.After(traceBeat):
		case <-r.Context().Done():
		}
	}
}

func withTraceCluster(t *testing.T, test func(*testing.T, *traceCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c, port := &traceCluster{fakeCluster: newFakeCluster()}, newStreamListener()
		a, b := &fakeNode{c.fakeCluster, "a"}, pipeNode{&fakeNode{c.fakeCluster, "b"}}
		leader, follower := NewWeb(a, a, c, nil), NewWeb(b, b, nil, nil)
		c.lead("a")
		c.follower = &http.Server{Handler: follower, ReadTimeout: 10 * time.Second, WriteTimeout: 20 * time.Second}
		c.work.Go(func() { _ = c.follower.Serve(port) })
		c.client.Transport = &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			port.put(far)
			return near, nil
		}}
		defer c.work.Wait()
		defer leader.Close(t.Context())
		defer follower.Close(t.Context())
		defer c.follower.Close()
		test(t, c)
	})
}

// trace opens a trace through the follower, and reads its first line.
func (c *traceCluster) trace(t *testing.T) io.Reader {
	t.Helper()
	response, err := c.client.Get("http://b/api/trace/%2F")
	noError(t, err)
	t.Cleanup(func() { _ = response.Body.Close() })
	if _, err := response.Body.Read(make([]byte, 1)); err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("got %s, %v", response.Status, err)
	}
	return response.Body
}

func TestTraceIsFlushedAndHasNoDeadline(t *testing.T) {
	withTraceCluster(t, func(t *testing.T, c *traceCluster) {
		trace := c.trace(t)
		for i := range 1000 {
			began := time.Now()
			if _, err := trace.Read(make([]byte, 1)); err != nil || time.Since(began) != traceBeat {
				t.Fatalf("line %d: %v after %v", i, err, time.Since(began))
			}
		}
	})
}

func TestAcceptedTracesHoldNoSlots(t *testing.T) {
	withTraceCluster(t, func(t *testing.T, c *traceCluster) {
		began := time.Now()
		for range 2 * webConnections {
			c.trace(t)
		}
		response, err := c.client.Get("http://b/api/overview")
		noError(t, err)
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK || time.Since(began) != 0 {
			t.Errorf("got %s after %v", response.Status, time.Since(began))
		}
	})
}

func TestStalledTraceEnds(t *testing.T) {
	for name, test := range map[string]struct {
		cause func(*traceCluster)
		after time.Duration
	}{
		"by itself":     {func(*traceCluster) {}, writeTimeout},
		"leader change": {func(c *traceCluster) { c.lead("c") }, leaderGrace},
		"shutdown":      {func(c *traceCluster) { _ = c.follower.Shutdown(context.Background()) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withTraceCluster(t, func(t *testing.T, c *traceCluster) {
				c.trace(t)
				time.Sleep(traceBeat)
				synctest.Wait()
				began := time.Now()
				test.cause(c)
				for c.open.Load() > 0 && time.Since(began) < time.Hour {
					time.Sleep(100 * time.Millisecond)
				}
				if took := time.Since(began); took.Truncate(time.Second) != test.after {
					t.Errorf("the trace ended after %v, want %v", took, test.after)
				}
			})
		})
	}
}
