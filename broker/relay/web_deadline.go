package relay

import (
	"cmp"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
)

// extendHeader lets the leader give a proxied request more time, which it does only for a user who
// has logged in. In a request, the header says that the proxying node understands the extension. In
// an interim 102 response, it holds the time granted, in milliseconds. An older node does not send
// the header, and so gets no interim response, which it would pass on to its client.
const extendHeader = "Warren-Extend"

// transferGrant is the time that the leader grants at least to a restore, and to no other request.
const transferGrant = time.Hour

// grantingWriter is the leader's ResponseWriter for a proxied request.
type grantingWriter struct{ http.ResponseWriter }

// Unwrap returns the underlying writer, for http.ResponseController.
func (w grantingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// SetWriteDeadline sets the deadline on this node and on the node that proxies the request. It must
// be called before the response begins.
func (w grantingWriter) SetWriteDeadline(deadline time.Time) error {
	w.Header().Set(extendHeader, strconv.FormatInt(time.Until(deadline).Milliseconds(), 10))
	w.WriteHeader(http.StatusProcessing)
	w.Header().Del(extendHeader)
	return http.NewResponseController(w.ResponseWriter).SetWriteDeadline(deadline)
}

// waitingWriter is a follower's ResponseWriter for a request that it proxies to the leader.
type waitingWriter struct {
	http.ResponseWriter
	giveUp   *time.Timer // cancels the request unless the leader's response begins first
	extended bool        // the leader has granted more time

	user       string          // the name in the request's credentials
	connection *fairshare.Slot // of the client's connection
	slot       *fairshare.Slot // of the connection to the leader
	consumes   bool            // the response may hold consumed messages
	responding atomic.Bool     // a response that may be evicted has begun
	evicted    atomic.Bool
}

// Unwrap returns the underlying writer, for http.ResponseController.
func (w *waitingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// WriteHeader passes a status to the client, unless the status grants more time.
func (w *waitingWriter) WriteHeader(status int) {
	if status < http.StatusBadRequest && status != http.StatusContinue { // the leader accepted the login
		w.connection.Assign(fairshare.Owner{User: cmp.Or(w.user, "a token")})
	}
	if status != http.StatusProcessing {
		if status >= http.StatusOK {
			w.giveUp.Stop()
		}
		if status >= http.StatusBadRequest && w.extended {
			// Otherwise net/http would hold the refusal back while it waits for more of the body.
			w.Header().Set("Connection", "close")
		}
		w.ResponseWriter.WriteHeader(status)
		return
	}
	milliseconds, err := strconv.ParseUint(w.Header().Get(extendHeader), 10, 32)
	if err != nil {
		return
	}
	granted := time.Duration(milliseconds) * time.Millisecond
	w.allow(granted)
	w.extended = true
	if granted >= transferGrant {
		w.connection.Protect()
		w.slot.Protect()
	}
}

// allow gives the leader that much time from now to begin its response.
func (w *waitingWriter) allow(granted time.Duration) {
	w.giveUp.Reset(granted)
	// These calls fail only if the client has disconnected.
	client, deadline := http.NewResponseController(w.ResponseWriter), time.Now().Add(granted+webGrace)
	_ = client.SetReadDeadline(deadline)
	_ = client.SetWriteDeadline(deadline)
}
