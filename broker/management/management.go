package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/httpauth"
	"github.com/warrenmq/warren/broker/internal/bridge/shovel"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/protocol/native"
)

const (
	maxBody         = 1 << 20 // bytes in a request body
	requestTimeout  = 10 * time.Second
	responseTimeout = 10 * time.Second // for the response, after a route's own timeout
	healthTimeout   = 900 * time.Millisecond
)

// Config holds the dependencies of the management API. Logger, Shovels, Node and Stopping are
// optional.
type Config struct {
	Broker  *broker.Broker
	Status  func(ctx context.Context) (native.ClusterStatus, error)
	Version string
	Logger  *slog.Logger
	Shovels *shovel.Runner
	Node    Node
	// Stopping is closed when the node begins to shut down, which ends the backups in progress.
	Stopping <-chan struct{}
}

// api is the HTTP handler. It is immutable after New.
type api struct {
	Config
	routes []route
	origin *http.CrossOriginProtection
	slots  [slotKinds]*fairshare.Slots
	lists  *fairshare.Turns // by user
}

// New returns the handler for all paths under /api, and for those that Local names. It is safe for
// concurrent use.
func New(c Config) http.Handler {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Node.Report == nil {
		c.Node = bareNode(c.Broker)
	}
	a := &api{Config: c, routes: routes(), origin: http.NewCrossOriginProtection(),
		lists: &fairshare.Turns{PerKey: listsPerUser()}}
	for kind := range a.slots {
		a.slots[kind] = fairshare.NewReserving(slotTable[kind].limit)
	}
	return a
}

// call is the state of one request.
type call struct {
	*api
	w          http.ResponseWriter
	r          *http.Request
	ctx        context.Context
	args       []string // unescaped path segments that matched the {} wildcards of the route
	pathVhost  string   // see vhostInPath
	identity   *auth.Identity
	user       *auth.Principal
	parsed     body               // the parsed request body, cached on first use
	inspection *broker.Inspection // the user's view of the broker; nil for health checks, which need no leader

	bodyLimit int64 // bytes
	inVhost   bool  // args[0] is a vhost that the user has access to
	held      [slotKinds]*fairshare.Slot
	turn      listTurn

	unpublished  []string      // the address of a publish, as broker.ReportDiscard takes it; see traceRefusal
	figureWriter *figureWriter // see figures; cached on first use
}

// ServeHTTP logs the client in and serves its request.
func (a *api) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == adminScriptPath && method(r) == get {
		serveAdminScript(w)
		return
	}
	vhost := a.vhostInPath(r)
	id, failure := httpauth.LoginFor(a.Broker, r, vhost)
	if failure != nil {
		failure.SetHeaders(w.Header())
		writeJSON(w, failure.Status, errorBody{failure.Code, failure.Reason})
		return
	}
	c := &call{api: a, w: w, r: r, identity: id, pathVhost: vhost}
	if err := c.serve(); err != nil {
		if c.timedOut(err) {
			err = errTimeout
		}
		c.auditRefusal(err)
		c.traceRefusal(err)
		a.writeError(w, err)
	}
}

// timedOut reports whether err only says that the request ran out of time.
func (c *call) timedOut(err error) bool {
	return asHTTPError(err).status == http.StatusInternalServerError && !errors.As(err, new(*malformedJSON)) &&
		(errors.Is(err, context.DeadlineExceeded) || c.ctx != nil && c.ctx.Err() == context.DeadlineExceeded)
}

// serve routes the request, checks what the route requires and runs its handler with a timeout.
func (c *call) serve() (err error) {
	if c.user, err = c.Broker.Principal(c.identity); err != nil {
		return err
	}
	if !c.user.Is(auth.Management) {
		httpauth.Unauthorized("").SetHeaders(c.w.Header()) // lets a browser ask for another user
		return errNoTag
	}
	route, err := c.route()
	if err != nil {
		return err
	}
	// Prevent CSRF: browsers attach cached credentials to cross-origin requests.
	if c.origin.Check(c.r) != nil {
		return errCrossOrigin
	}
	// A token may expire during its request, and an administrator's change may replace its own user.
	if !c.identity.IsToken() && (route.method == get || route.needs.role != auth.Administrator) {
		defer c.endWithUser()()
	}
	limit := requestTimeout
	if route.needs.leaderless {
		limit = healthTimeout
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), limit)
	defer cancel()
	c.ctx = ctx
	if _, local := httpauth.LocalAdministrator(c.r); !route.needs.leaderless && !(local && route.needs.localOnAnyNode) {
		if c.inspection, err = c.Broker.InspectAs(ctx, c.identity); err != nil {
			return err
		}
		c.user = c.inspection.Viewer()
		if err := c.askAboutVhosts(route); err != nil {
			return err
		}
	}
	if err := route.needs.check(c); err != nil {
		return err
	}
	return c.run(route)
}

// run calls the route's handler with the route's body limit and timeout.
func (c *call) run(route *route) error {
	limit := cmp.Or(route.needs.maxBody, maxBody)
	if limit > maxBody && c.r.ContentLength > limit {
		return bodyTooLarge(limit)
	}
	c.bodyLimit, c.inVhost = limit, route.needs.onPath != nil
	defer c.releaseSlots()
	c.r.Body = http.MaxBytesReader(c.w, c.r.Body, limit)
	if timeout := route.needs.timeout; timeout > 0 {
		// These calls fail only if the client has disconnected or the server has no deadlines.
		connection, deadline := http.NewResponseController(c.w), time.Now().Add(timeout+responseTimeout)
		_ = connection.SetReadDeadline(deadline)
		_ = connection.SetWriteDeadline(deadline)
		ctx, cancel := context.WithTimeout(c.r.Context(), timeout)
		defer cancel()
		c.ctx = ctx
	}
	return route.handle(c)
}

// auditRefusal logs err if it refuses a change, or a user who may not use the API at all.
func (c *call) auditRefusal(err error) {
	status := asHTTPError(err).status
	refused := status == http.StatusUnauthorized || status == http.StatusForbidden
	if refused && method(c.r) != get || errors.Is(err, errNoTag) {
		c.Broker.AuditRefusal(c.identity, c.client(), c.r.Method+" "+c.loggedPath(), err)
	}
}

func (c *call) client() broker.Client {
	return broker.Client{Peer: c.r.RemoteAddr, Protocol: protocols.HTTP.Name()}
}

// withSession runs f in a temporary broker session of the user. vhost may be "".
func (c *call) withSession(vhost string, f func(s *broker.Session) error) error {
	s, err := c.Broker.OperateAs(c.identity, c.client(), vhost)
	if err != nil {
		return err
	}
	defer s.Close()
	return f(s)
}

// change runs f in a session without a vhost, and responds with status 204 if it succeeds.
func (c *call) change(f func(s *broker.Session) error) error {
	if err := c.withSession("", f); err != nil {
		return err
	}
	return c.done(http.StatusNoContent)
}

var (
	errNotFound    = &httpError{http.StatusNotFound, errorBody{"Object Not Found", "Not Found"}}
	errTimeout     = unavailable("the request timed out, and its outcome is unknown; check whether it took effect")
	errCrossOrigin = &httpError{http.StatusForbidden,
		errorBody{"not_authorised", "cross-origin requests may not make changes"}}
)

// httpError is an error that carries its HTTP status and response body.
type httpError struct {
	status int
	errorBody
}

func (f *httpError) Error() string { return f.Reason }

func badRequest(format string, args ...any) error {
	const maxReason = 4096 // characters; %.60v limits each element of an array, but not their number
	reason := fmt.Sprintf("%.*s", maxReason, fmt.Sprintf(format, args...))
	return &httpError{http.StatusBadRequest, errorBody{"bad_request", reason}}
}

func unavailable(reason string) *httpError {
	return &httpError{http.StatusServiceUnavailable, errorBody{"service_unavailable", reason}}
}

func notAuthorised(reason string) *httpError {
	return &httpError{http.StatusUnauthorized, errorBody{"not_authorised", reason}}
}

func asHTTPError(err error) *httpError {
	if f, ok := errors.AsType[*httpError](err); ok {
		return f
	}
	return fromBroker(broker.AsError(err))
}

// writeError writes the response for a handler's error.
func (a *api) writeError(w http.ResponseWriter, err error) {
	if malformed, ok := errors.AsType[*malformedJSON](err); ok {
		writeJSON(w, http.StatusBadRequest, malformed)
		return
	}
	f := asHTTPError(err)
	if f.status >= http.StatusInternalServerError {
		a.Logger.Debug("management request failed", "error", err)
	}
	if f.status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	writeJSON(w, f.status, f.errorBody)
}
