package relay

import (
	"net/http"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/fairshare"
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
		l.server, l.slots = server, fairshare.New(webConnections)
	}
	return l.slots
}

// evict interrupts the body of a request, and the response to a GET.
func (w *waitingWriter) evict() {
	w.evicted.Store(true)
	// These calls fail only if the client has disconnected.
	client := http.NewResponseController(w.ResponseWriter)
	_ = client.SetReadDeadline(time.Now())
	if w.readOnly {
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

// send lets a write be evicted if the request is a GET. Other responses may hold consumed messages.
func (w *waitingWriter) send(write func() (int, error)) (int, error) {
	if w.readOnly {
		return w.slot.Transfer(write)
	}
	return write()
}
