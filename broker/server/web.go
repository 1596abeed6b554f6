package server

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/httpapi"
	"github.com/warrenmq/warren/broker/internal/admin/websession"
	"github.com/warrenmq/warren/broker/internal/auth/httpauth"
	"github.com/warrenmq/warren/broker/internal/socket/listener"
	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/relay"
)

// HTTP configures the HTTP ports for browsers and proxies.
type HTTP struct {
	PathPrefix  string        // all routes are also served below this path
	Headers     http.Header   // added to all responses
	CORSOrigins []string      // their pages may use the management API; "*" allows all
	CORSMaxAge  time.Duration // how long a browser may remember that
}

const (
	formedPath   = "/api/health/checks/reached-target-cluster-size"
	membersPath  = "/v1/cluster/members/"
	stopPath     = "/v1/cluster/stop"
	profilesPath = "/debug/pprof/"
)

// newWeb returns the HTTP server and the relay that forwards management requests to the leader.
// Health, status, metrics and profiles are always served locally.
func (s *Server) newWeb() (*http.Server, *relay.Web) {
	node := s.managedNode()
	figures := s.diagnostics(node)
	own := httpapi.New(httpapi.Config{
		Live: s.node.Err, Ready: s.ready, Status: s.broker.Status, Barrier: s.node.Barrier, Access: s.broker,
		Broker: s.broker.Stats, Node: s.node.Stats, Machine: s.machine.Totals, Applied: s.machine.Applied,
		Metrics: s.metricSources(node.Report), OpenConsole: s.config.Metrics.Open,
		Version: s.config.Cluster.Version, Diagnostics: figures, Problems: s.problems(figures), Events: s.timeline.Events,
		AnnounceStop: s.stop.Announce,
	})
	stopping, stop := context.WithCancel(context.Background())
	here := management.New(management.Config{Broker: s.broker, Status: s.broker.Status, Version: s.config.Cluster.Version, Logger: s.log,
		Shovels: s.shovels.runner, Node: node, Stopping: stopping.Done()})
	leader := relay.NewWeb(s.broker, s.node, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if path := r.URL.EscapedPath(); path == httpapi.TransferLeaderPath || strings.HasPrefix(path, membersPath) {
			own.ServeHTTP(w, r)
		} else if path == websession.Path {
			websession.EndOnLeader(s.broker).ServeHTTP(w, r)
		} else {
			here.ServeHTTP(w, r)
		}
	}), s.log)
	s.api, s.ownAPI = here, own
	s.sharers.Store(&[]sharer{s.broker, leader, here.(sharer)})
	routes := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path, closed := r.URL.EscapedPath(), s.ports.gate.whyClosed(); {
		case path == formedPath && (r.Method == http.MethodGet || r.Method == http.MethodHead):
			s.serveFormed(w)
		case closed != nil && isBalancerCheck(path):
			failCheck(w, closed.Error())
		case management.Local(path):
			here.ServeHTTP(w, r)
		case strings.HasPrefix(path, "/api/") || path == httpapi.TransferLeaderPath,
			strings.HasPrefix(path, membersPath) && (s.hiddenLeader() != "" || s.needsForwarding(r)):
			// Avoid ServeMux, which would rewrite names such as ".." in the path.
			leader.ServeHTTP(w, r)
		case strings.HasPrefix(path, profilesPath):
			ctx, cancel := context.WithCancel(r.Context())
			defer cancel()
			defer context.AfterFunc(stopping, cancel)() // a shutdown would wait for a CPU profile
			own.ServeHTTP(w, r.WithContext(ctx))
		default:
			own.ServeHTTP(w, r)
		}
	})
	sessions := websession.Config{Access: s.broker, NodeID: s.node.Self().NodeID, Version: s.config.Cluster.Version,
		Provider: s.provider, Leader: leader}
	web := httpapi.NewServer(websession.Site(s.config.HTTP).Wrap(websession.Wrap(sessions, routes)))
	web.RegisterOnShutdown(stop)
	return web, leader
}

// needsForwarding reports whether a request comes from this host while another host leads. Its client
// may have no login that the leader would accept.
func (s *Server) needsForwarding(r *http.Request) bool {
	return s.leaderIsRemote() && netio.IsOwnHost(r.RemoteAddr, netio.DialledAddr(r))
}

// serveFormed answers, without a login, whether this node belongs to a cluster. RabbitMQ's Cluster
// Operator restarts a pod that fails this check for five minutes, so it ignores catching up.
func (s *Server) serveFormed(w http.ResponseWriter) {
	if s.node.ClusterID() == "" {
		failCheck(w, "this node is waiting for the other nodes to form a cluster")
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = io.WriteString(w, `{"status":"ok"}`) // fails if the client has left
}

// isBalancerCheck reports whether a load balancer may choose nodes by a health check that does not
// itself ask whether the node is ready. RabbitMQ closes its HTTP port with its other ports, so these
// checks fail there while clients cannot connect.
func isBalancerCheck(path string) bool {
	check, _ := strings.CutPrefix(strings.TrimSuffix(path, "/"), "/api/health/checks/")
	return strings.HasPrefix(path, "/api/aliveness-test/") ||
		slices.Contains([]string{"/api/healthchecks/node", "alarms", "local-alarms", "virtual-hosts", "below-node-connection-limit"}, check)
}

func failCheck(w http.ResponseWriter, reason string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusServiceUnavailable)
	_, _ = fmt.Fprintf(w, `{"status":"failed","reason":%q}`, reason) // fails if the client has left
}

func (s *Server) serveWeb(l *listener.Listener) {
	l.AdaptHTTP(s.web, isHealthCheck)
	_ = s.web.Serve(l)
}

// httpCloseTimeout is the time for the requests in progress when a port other than the HTTP port closes.
const httpCloseTimeout = time.Second

// serveHTTP serves a port until it is closed. exempt selects the requests that never need TLS.
func serveHTTP(l *listener.Listener, handler http.Handler, exempt func(*http.Request) bool) {
	server := httpapi.NewServer(handler)
	l.AdaptHTTP(server, exempt)
	_ = server.Serve(l)
	ctx, cancel := context.WithTimeout(context.Background(), httpCloseTimeout)
	defer cancel()
	if server.Shutdown(ctx) != nil {
		_ = server.Close()
	}
}

// Administer serves a request to the management API for a local client that the caller has
// authenticated. The client gets full access, and its changes are audited under name. A follower
// forwards the request to the leader, which accepts it only over TLS between nodes.
func (s *Server) Administer(w http.ResponseWriter, r *http.Request, name string) {
	r = httpauth.AsLocalAdministrator(r, name)
	switch path := r.URL.EscapedPath(); {
	case path == stopPath:
		s.ownAPI.ServeHTTP(w, r)
	case management.Local(path) || strings.HasPrefix(path+"/", "/api/nodes/"):
		s.api.ServeHTTP(w, r)
	default:
		s.management.ServeHTTP(w, r)
	}
}

func (s *Server) closeWeb(ctx context.Context) {
	if s.web.Shutdown(ctx) != nil {
		_ = s.web.Close()
	}
	s.management.Close(ctx)
}

// isHealthCheck reports whether r is served in plain text even if TLS is required.
func isHealthCheck(r *http.Request) bool {
	return strings.HasPrefix(r.URL.EscapedPath(), "/healthz/") && path.Clean(r.URL.Path) == r.URL.Path
}
