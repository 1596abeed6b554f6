package relay

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"time"
)

// isTrace reports whether r asks for a message trace, whose response has no end.
func isTrace(r *http.Request) bool {
	return r.Method == http.MethodGet && r.ContentLength == 0 && strings.HasPrefix(r.URL.Path, "/api/trace/")
}

// watchShutdown makes the shutdown of r's server end the forwarded traces, for which it would wait.
func (w *Web) watchShutdown(r *http.Request) {
	if server, ok := r.Context().Value(http.ServerContextKey).(*http.Server); ok {
		w.watching.Do(func() { server.RegisterOnShutdown(w.stop) })
	}
}

func (w *Web) stop() { w.stopped.Do(func() { close(w.stopping) }) }

// forwardTrace proxies a trace. It holds its slot only until the leader accepts it. From then on,
// the leader's limits on traces apply, which only a user who has logged in can use up.
func (w *Web) forwardTrace(rw *waitingWriter, r *http.Request, server string) {
	ctx, cancel := context.WithCancel(r.Context())
	out := &traceWriter{waitingWriter: rw, client: http.NewResponseController(rw.ResponseWriter)}
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() {
		if w.awaitTraceEnd(ctx, server) {
			out.interrupt()
			cancel()
		}
	})
	proxy := *w.proxy // flushes each write of a response without a length
	proxy.Transport = &http.Transport{DialContext: w.dial, DisableKeepAlives: true, DisableCompression: true}
	proxy.ServeHTTP(out, r.WithContext(ctx))
}

// awaitTraceEnd returns true when this node stops or server is no longer the leader, and false when
// ctx ends. A deposed leader gets leaderGrace to send its last lines.
func (w *Web) awaitTraceEnd(ctx context.Context, server string) bool {
	var deposed <-chan time.Time
	for {
		changed := w.broker.Changed()
		if deposed == nil && w.node.Leadership().Server != server {
			deposed = time.After(leaderGrace)
		}
		select {
		case <-changed:
		case <-deposed:
			return true
		case <-w.stopping:
			return true
		case <-ctx.Done():
			return false
		}
	}
}

// traceWriter is a follower's ResponseWriter for a trace. Once the leader has accepted the trace,
// each write has its own deadline.
type traceWriter struct {
	*waitingWriter
	client *http.ResponseController // its deadlines fail only if the client has disconnected

	mu        sync.Mutex
	streaming bool // accepted, and not interrupted since; guarded by mu
}

// WriteHeader passes a status to the client.
func (w *traceWriter) WriteHeader(status int) {
	if status == http.StatusOK {
		w.slot.Release()
		_ = w.client.SetReadDeadline(time.Time{})
		w.mu.Lock()
		w.streaming = true
		w.mu.Unlock()
	}
	w.waitingWriter.WriteHeader(status)
}

// Write passes a part of the response to the client.
func (w *traceWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	if w.streaming {
		_ = w.client.SetWriteDeadline(time.Now().Add(writeTimeout))
	}
	w.mu.Unlock()
	return w.waitingWriter.Write(p)
}

// interrupt makes the current and later writes of an accepted trace fail.
func (w *traceWriter) interrupt() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.streaming {
		w.streaming = false
		_ = w.client.SetWriteDeadline(time.Now())
	}
}
