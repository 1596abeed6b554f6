package relay

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"path"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
)

// leaderSlots divides the connections to the leader among clients. Each leader gets new slots, so
// that requests to a former one delay no others. Safe for concurrent use.
type leaderSlots struct {
	mu     sync.Mutex
	server string
	slots  *fairshare.Slots
}

func (l *leaderSlots) of(server string) *fairshare.Slots {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.server != server {
		l.server, l.slots = server, fairshare.NewReserving(webConnections)
	}
	return l.slots
}

// Shortages describes the requests that wait for a connection to the leader, in at most one sentence.
func (w *Web) Shortages() []string {
	w.slots.mu.Lock()
	defer w.slots.mu.Unlock()
	if w.slots.slots == nil {
		return nil
	}
	return w.slots.slots.Shortages("HTTP requests to the leader", "client")
}

// claimedUser returns the unverified user of a request. A token is represented by a short digest.
func claimedUser(r *http.Request) string {
	user, _, basic := r.BasicAuth()
	if header := r.Header.Get("Authorization"); !basic && header != "" {
		return fmt.Sprintf("token %.4x", sha256.Sum256([]byte(header)))
	}
	return user
}

// consumes reports whether the response to r may hold messages that the leader has removed.
func consumes(r *http.Request) bool {
	return r.Method == http.MethodPost && path.Base(r.URL.Path) == "get"
}

// evict interrupts the body of a request, and a response that has begun.
func (w *waitingWriter) evict() {
	w.evicted.Store(true)
	// These calls fail only if the client has disconnected.
	client := http.NewResponseController(w.ResponseWriter)
	_ = client.SetReadDeadline(time.Now())
	if w.responding.Load() {
		_ = client.SetWriteDeadline(time.Now())
	}
}

// Write passes a part of the response to the client.
func (w *waitingWriter) Write(p []byte) (int, error) {
	return w.send(func() (int, error) { return w.ResponseWriter.Write(p) })
}

// FlushError flushes the response, for http.ResponseController.
func (w *waitingWriter) FlushError() error {
	_, err := w.send(func() (int, error) { return 0, http.NewResponseController(w.ResponseWriter).Flush() })
	return err
}

// send lets a write be evicted unless that could lose messages.
func (w *waitingWriter) send(write func() (int, error)) (int, error) {
	if w.consumes || w.evicted.Load() && !w.responding.Load() { // the latter reports an evicted body
		return write()
	}
	w.responding.Store(true)
	return w.slot.Transfer(write)
}
