package management

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/protocol/native"
)

const (
	maxBody        = 1 << 20 // bytes in a request body
	requestTimeout = 10 * time.Second
	healthTimeout  = 900 * time.Millisecond
)

// Config holds the dependencies of the management API. All fields but Logger are required.
type Config struct {
	Broker  *broker.Broker
	Status  func(ctx context.Context) (native.ClusterStatus, error)
	Version string
	Logger  *slog.Logger
}

// api is the HTTP handler. It is immutable after New.
type api struct {
	Config
	endpoints []endpoint
	started   time.Time
	origin    *http.CrossOriginProtection
}

// New returns the handler for all paths under /api. It is safe for concurrent use.
func New(c Config) http.Handler {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return &api{Config: c, endpoints: endpoints(), started: time.Now(), origin: http.NewCrossOriginProtection()}
}

// call is the state of one request.
type call struct {
	*api
	w          http.ResponseWriter
	r          *http.Request
	ctx        context.Context
	args       []string // unescaped path segments that matched the {} wildcards of the route
	user       string
	parsed     body               // the parsed request body, cached on first use
	inspection *broker.Inspection // view of the broker's state; nil for health checks, which need no leader
}

// ServeHTTP authenticates a request, routes it and runs its handler with a timeout.
func (a *api) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	user, password, given := r.BasicAuth()
	if !given || a.Broker.Login(user, password, peer(r.RemoteAddr)) != nil {
		w.Header().Set("WWW-Authenticate", `Basic realm="Warren"`)
		writeJSON(w, http.StatusUnauthorized, errorBody{"not_authorized", "Login failed"})
		return
	}
	e, args, err := a.route(r.URL.EscapedPath())
	if err != nil {
		a.writeError(w, err)
		return
	}
	h := e.methods[method(r)]
	if h == nil {
		w.Header().Set("Allow", e.allow())
		writeJSON(w, http.StatusMethodNotAllowed, errorBody{"method_not_allowed", fmt.Sprintf("method %.20s is not allowed here; use %s", r.Method, e.allow())})
		return
	}
	// Prevent CSRF: browsers attach cached credentials to cross-origin requests.
	if err := a.origin.Check(r); err != nil {
		writeJSON(w, http.StatusForbidden, errorBody{"not_authorised", "cross-origin requests may not make changes"})
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxBody)
	limit := requestTimeout
	if e.health {
		limit = healthTimeout
	}
	ctx, cancel := context.WithTimeout(r.Context(), limit)
	defer cancel()
	c := &call{api: a, w: w, r: r, ctx: ctx, args: args, user: user}
	if !e.health {
		if c.inspection, err = a.Broker.Inspect(ctx); err != nil {
			a.writeError(w, err)
			return
		}
	}
	if err := h(c); err != nil {
		a.writeError(w, err)
	}
}

// method returns the request's method, with HEAD mapped to GET. net/http omits the body for HEAD.
func method(r *http.Request) string {
	if r.Method == http.MethodHead {
		return http.MethodGet
	}
	return r.Method
}

// peer converts a request's remote address for Broker.Login.
func peer(address string) net.Addr {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil // Login treats a nil address as not being a loopback address
	}
	return net.TCPAddrFromAddrPort(at)
}

// withSession runs f in a temporary broker session on a vhost.
func (c *call) withSession(vhost string, f func(s *broker.Session) error) error {
	s, err := c.Broker.Operate(broker.Client{User: c.user, Peer: c.r.RemoteAddr, Protocol: "HTTP"}, vhost)
	if err != nil {
		return err
	}
	defer s.Close()
	return f(s)
}

var errNotFound = &httpError{http.StatusNotFound, errorBody{"Object Not Found", "Not Found"}}

// httpError is an error that carries its HTTP status and response body.
type httpError struct {
	status int
	errorBody
}

func (f *httpError) Error() string { return f.Reason }

func badRequest(format string, args ...any) error {
	return &httpError{http.StatusBadRequest, errorBody{"bad_request", fmt.Sprintf(format, args...)}}
}

// writeError writes the response for a handler's error.
func (a *api) writeError(w http.ResponseWriter, err error) {
	if malformed, ok := errors.AsType[*malformedJSON](err); ok {
		writeJSON(w, http.StatusBadRequest, malformed)
		return
	}
	var f *httpError
	if !errors.As(err, &f) {
		f = fromBroker(broker.AsError(err))
		if f.status >= http.StatusInternalServerError {
			a.Logger.Debug("management request failed", "error", err)
		}
	}
	if f.status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	writeJSON(w, f.status, f.errorBody)
}
