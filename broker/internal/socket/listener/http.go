package listener

import (
	"context"
	"encoding/json"
	"net"
	"net/http"

	"github.com/warrenmq/warren/broker/internal/socket/netio"
)

type connKey struct{}

// AdaptHTTP prepares s for serving l. Each request then has the client's address in RemoteAddr and
// its TLS details in the context. If the port has a PlainReason, a plain-text request is refused
// with it unless exempt returns true.
func (l *Listener) AdaptHTTP(s *http.Server, exempt func(*http.Request) bool) {
	next, connContext := s.Handler, s.ConnContext
	s.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if connContext != nil {
			ctx = connContext(ctx, c)
		}
		return context.WithValue(ctx, connKey{}, c)
	}
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := r.Context().Value(connKey{}).(net.Conn)
		info := netio.TLSOf(c)
		if info == nil && l.port.PlainReason != "" && !exempt(r) {
			l.logPlain(c.RemoteAddr())
			refusePlainRequest(w, l.port.PlainReason)
			return
		}
		// The addresses of net/http ignore PROXY headers.
		r = r.WithContext(context.WithValue(netio.WithTLS(r.Context(), info), http.LocalAddrContextKey, c.LocalAddr()))
		r.RemoteAddr = netio.RequestSource(c, r.Header).String()
		next.ServeHTTP(w, r)
	})
}

// refusePlainRequest sends an error with the fields of both the management API and the other routes.
func refusePlainRequest(w http.ResponseWriter, reason string) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Connection", "close")
	w.WriteHeader(http.StatusBadRequest)
	const code = "tls_required"
	_ = json.NewEncoder(w).Encode(map[string]string{"error": code, "reason": reason,
		"code": code, "message": reason})
}
