package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/admin/metrics"
	"github.com/warrenmq/warren/broker/internal/admin/webui"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

const (
	// readyTimeout limits a readiness check.
	readyTimeout = 2 * time.Second
	// barrierTimeout limits how long a status request waits for this node to catch up.
	barrierTimeout = 2 * time.Second
	// statusTimeout limits collecting the members' reports.
	statusTimeout = 5 * time.Second
	// removeTimeout limits checking whether a member is running, and removing it.
	removeTimeout = 8 * time.Second
)

// Config supplies the data for the endpoints. Its functions must be safe for concurrent use. Any of
// them may be nil: the Live and Ready checks then pass, Barrier is skipped, the endpoints for
// Status and Remove return 503, and the metrics of the other functions are omitted.
type Config struct {
	// Live returns an error if the process should be restarted.
	Live func() error
	// Ready returns nil if this node knows a leader and has caught up with it.
	Ready func(ctx context.Context) error
	// Status returns this node's view of the cluster.
	Status func(ctx context.Context) (native.ClusterStatus, error)
	// Barrier waits until this node has applied the entries that the leader has applied.
	Barrier func(ctx context.Context) error
	// Diagnostics returns the figures of this node, then those of the members that answer in time.
	// If it is nil, its endpoint returns 503.
	Diagnostics func(ctx context.Context) []Diagnostics
	// Problems diagnoses the cluster from this node's view. If it is nil, its endpoint returns 503.
	Problems func(ctx context.Context) Problems
	// Events returns the recent changes of the cluster, newest first.
	Events func() []Event
	// Remove removes a member from the cluster. It succeeds only on the leader.
	Remove func(ctx context.Context, nodeID string) error
	// AnnounceStop records a value of native.MemberStatus.Stop for this node. If it is nil, its
	// endpoint returns 503.
	AnnounceStop func(state string) error
	// Access checks logins, and removes members in place of Remove. If it is nil, no endpoint needs
	// a login, and profiles are not served.
	Access Access
	// OpenConsole serves the console's page to all clients, and never with the status report.
	OpenConsole bool

	// Broker, Node, Machine and Applied are the sources of the metrics.
	Broker  func() broker.Stats
	Node    func() cluster.Stats
	Machine func() fsm.Totals
	Applied func() (index, term uint64)
	// Metrics supplies the metrics that have RabbitMQ's names, and those of single objects.
	Metrics metrics.Config
	// Version is shown on the status page and in warren_build_info.
	Version string
}

// api holds the handlers. It is immutable after New.
type api struct {
	Config
	metrics  http.Handler
	origin   *http.CrossOriginProtection
	profiles chan struct{} // holds a value for each profile in progress
}

// handler serves a request. id is the client's login, or nil if the route needed none.
type handler func(w http.ResponseWriter, r *http.Request, id *auth.Identity)

// route maps a method and a ServeMux path pattern to a handler.
type route struct {
	method, pattern string
	needs           requirement
	handle          handler
}

// routes returns the routing table.
func (a *api) routes() []route {
	return []route{
		{http.MethodGet, "/healthz/live", a.noLogin, forAnyone(a.live)},
		{http.MethodGet, "/healthz/ready", a.noLogin, forAnyone(a.ready)},
		{http.MethodGet, "/{$}", a.consoleLogin, a.console},
		{http.MethodGet, webui.FilePrefix, a.noLogin, forAnyone(consoleFile)},
		{http.MethodGet, "/status", a.statusLogin, forAnyone(a.status)},
		{http.MethodGet, "/v1/cluster", a.statusLogin, forAnyone(a.cluster)},
		{http.MethodGet, "/v1/diagnostics", a.statusLogin, forAnyone(a.diagnostics)},
		{http.MethodGet, "/v1/problems", a.statusLogin, forAnyone(a.problems)},
		{http.MethodGet, "/v1/events", a.statusLogin, forAnyone(a.events)},
		{http.MethodGet, metrics.Path, a.metricsLogin, forAnyone(a.metrics.ServeHTTP)},
		{http.MethodGet, metrics.PerObjectPath, a.metricsLogin, forAnyone(a.metrics.ServeHTTP)},
		{http.MethodGet, metrics.DetailedPath, a.metricsLogin, forAnyone(a.metrics.ServeHTTP)},
		{http.MethodGet, "/debug/pprof/{name...}", a.administratorLogin, a.profile},
		{http.MethodDelete, "/v1/cluster/members/{node}", a.changeLogin, a.remove},
		{http.MethodPost, TransferLeaderPath, a.changeLogin, a.transferLeader},
		{http.MethodPut, "/v1/cluster/stop", a.hostLogin, forAnyone(a.announceStop)},
	}
}

// forAnyone adapts a handler whose response does not depend on the user.
func forAnyone(serve http.HandlerFunc) handler {
	return func(w http.ResponseWriter, r *http.Request, _ *auth.Identity) { serve(w, r) }
}

func newAPI(c Config) *api {
	return &api{Config: c, origin: http.NewCrossOriginProtection(), metrics: newMetrics(c),
		profiles: make(chan struct{}, maxProfiles)}
}

// New returns the handler for all endpoints. It is safe for concurrent use. Each handler has its
// own metrics registry, so several nodes can run in one process.
func New(c Config) http.Handler {
	a, mux := newAPI(c), http.NewServeMux()
	for _, route := range a.routes() {
		mux.HandleFunc(route.method+" "+route.pattern, func(w http.ResponseWriter, r *http.Request) {
			// Prevent CSRF: a browser attaches cached credentials, and may have anonymous access.
			if a.origin.Check(r) != nil {
				writeError(w, http.StatusForbidden, "forbidden", "cross-origin requests may not make changes")
			} else if id, failure := route.needs(r); failure != nil {
				writeFailure(w, failure)
			} else {
				route.handle(w, r, id)
			}
		})
		if route.method == http.MethodGet {
			mux.HandleFunc(route.pattern, onlyGet)
		}
	}
	mux.HandleFunc("/", notFound)
	return mux
}

func notFound(w http.ResponseWriter, r *http.Request) {
	writeError(w, http.StatusNotFound, "not_found",
		fmt.Sprintf("no endpoint at %.200q; GET /status lists the endpoints", r.URL.Path))
}

// onlyGet rejects the other methods at a path that serves GET and HEAD.
func onlyGet(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Allow", "GET, HEAD")
	writeError(w, http.StatusMethodNotAllowed, "method_not_allowed",
		fmt.Sprintf("method %.20s is not allowed at %s; use GET", r.Method, r.URL.Path))
}

func (a *api) live(w http.ResponseWriter, _ *http.Request) {
	if a.Live != nil {
		if err := a.Live(); err != nil {
			writeError(w, http.StatusServiceUnavailable, "not_live", err.Error())
			return
		}
	}
	writeJSON(w, http.StatusOK, health{"live"})
}

func (a *api) ready(w http.ResponseWriter, r *http.Request) {
	if a.Ready != nil {
		ctx, cancel := context.WithTimeout(r.Context(), readyTimeout)
		defer cancel()
		if err := a.Ready(ctx); err != nil {
			writeError(w, http.StatusServiceUnavailable, "not_ready", err.Error())
			return
		}
	}
	writeJSON(w, http.StatusOK, health{"ready"})
}

type health struct {
	Status string `json:"status"`
}

// cluster serves the cluster status. It also responds when there is no leader, which is when the
// status matters most. The Warren-Stale header then explains why this node could not catch up
// first.
func (a *api) cluster(w http.ResponseWriter, r *http.Request) {
	if a.Status == nil {
		writeError(w, http.StatusServiceUnavailable, "unavailable", "this node is not part of a cluster")
		return
	}
	if err := a.barrier(r.Context()); err != nil {
		w.Header().Set("Warren-Stale", oneLine(err))
	}
	ctx, cancel := context.WithTimeout(r.Context(), statusTimeout)
	defer cancel()
	status, err := a.Status(ctx)
	if err != nil {
		writeError(w, http.StatusServiceUnavailable, "unavailable", err.Error())
		return
	}
	if status.Members == nil {
		status.Members = []native.MemberStatus{}
	}
	writeJSON(w, http.StatusOK, a.nameFilter(r).status(status))
}

// remove permanently removes a member from the cluster. It responds with 409 if that fails, as it
// does on a node that is not the leader.
func (a *api) remove(w http.ResponseWriter, r *http.Request, id *auth.Identity) {
	force, err := removalOptions(w, r)
	if err != nil {
		writeError(w, http.StatusBadRequest, "bad_request", err.Error())
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), removeTimeout)
	defer cancel()
	switch node := r.PathValue("node"); {
	case a.Access != nil:
		err = a.Access.RemoveAs(ctx, id, broker.Client{Peer: r.RemoteAddr, Protocol: protocols.HTTP.Name()}, node, force)
	case a.Remove != nil:
		err = a.Remove(ctx, node)
	default:
		writeError(w, http.StatusServiceUnavailable, "unavailable", "this node is not part of a cluster")
		return
	}
	switch {
	case err == nil:
		w.WriteHeader(http.StatusNoContent)
	case errors.Is(err, broker.ErrMemberRunning): // rabbitmqctl removes the text's end
		writeError(w, http.StatusConflict, "not_removed", err.Error()+"; stop it first, or add ?force=true")
	case broker.AsError(err).Code == fsm.AccessRefused:
		writeFailure(w, refused(err))
	default:
		writeError(w, http.StatusConflict, "not_removed", err.Error())
	}
}

func (a *api) barrier(ctx context.Context) error {
	if a.Barrier == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, barrierTimeout)
	defer cancel()
	return a.Barrier(ctx)
}

// errorBody is the JSON body of an error response.
type errorBody struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

func writeError(w http.ResponseWriter, status int, code, message string) {
	writeJSON(w, status, errorBody{code, message})
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	data, err := json.MarshalIndent(body, "", "  ")
	if err != nil {
		status, data = http.StatusInternalServerError, []byte(`{"code":"internal","message":"cannot encode the response"}`)
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_, _ = w.Write(append(data, '\n')) // fails only if the client has disconnected
}

// oneLine formats an error as a header value of at most 300 printable ASCII characters.
func oneLine(err error) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return ' '
		}
		return r
	}, fmt.Sprintf("%.300s", err))
}
