package relay

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/httpauth"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/cluster"
)

// Limits and timeouts for proxying HTTP requests to the leader.
const (
	webLeaderWait      = 900 * time.Millisecond // longest wait for a leader; health checks expect a response within 1 s
	webResponseTimeout = 15 * time.Second       // longest wait for the leader's response headers; see extendHeader
	webGrace           = 5 * time.Second        // time to tell the client that the leader did not respond
	webIdleTimeout     = 30 * time.Second
	webConnections     = 64 // maximum number of connections from one node to the leader, without traces
	webDials           = 8  // maximum number of concurrent dials to the leader; see maxDials
	webHeaderTimeout   = 5 * time.Second
	webMaxHeaderBytes  = 48 << 10 // the same as for a client
)

// peerHeader carries the client's address to the leader, and as a second value the address that the
// client has dialled. It is trusted only in requests from other nodes, which all replace it.
const peerHeader = "Warren-Peer"

// tlsHeader carries the client's TLS details to the leader, as appendTLSInfo encodes them, in
// base64. It is trusted only on streams of kind streamHTTPTLS: an older node passes a client's own
// header of this name along, but never opens that kind.
const tlsHeader = "Warren-Tls"

// tlsHostSuffix marks the host name of a request that needs a stream of kind streamHTTPTLS.
const tlsHostSuffix = ".tls"

// accountHeader carries the escaped name of a local administrator, who gets full access. Followers pass
// on their clients' headers, so it is trusted only on authenticated streams of kind streamHTTPAdmin.
const accountHeader = "Warren-Account"

// adminHostSuffix marks the host name of a request that needs a stream of kind streamHTTPAdmin.
const adminHostSuffix = ".admin"

// isAuthenticated reports whether the other end of a stream has proved that it is a node.
func isAuthenticated(c net.Conn) bool {
	_, ok := c.(interface{ Authenticated() })
	return ok
}

var errNoNodeTLS = errors.New("a follower forwards a local administrator's request only with TLS between nodes")

// webStream is an inbound stream that carries HTTP requests.
type webStream struct {
	net.Conn
	from string // ID of the node that opened the stream
	kind cluster.StreamKind
}

// CloseWrite shuts down the sending side of the stream.
func (s webStream) CloseWrite() error { return netio.CloseWrite(s.Conn) }

// streamKindKey is the context key of the kind of a request's stream.
type streamKindKey struct{}

// Web is an HTTP handler that serves requests locally on the leader and proxies them to the leader,
// through the Raft port, on other nodes. It is safe for concurrent use.
type Web struct {
	broker     Broker
	node       Node
	local      http.Handler
	proxy      *httputil.ReverseProxy
	server     *http.Server // serves requests proxied by other nodes
	queue      *streamListener
	dials      chan struct{} // semaphore for dials in progress
	tlsStreams *fallbackDialer
	slots      leaderSlots
	work       sync.WaitGroup

	stopping chan struct{} // closed by stop, which ends the forwarded traces
	stopped  sync.Once
	watching sync.Once // see watchShutdown
}

// NewWeb returns an HTTP handler that passes requests to the local handler while this node is the
// leader, and proxies them to the leader otherwise. The caller must call Close.
func NewWeb(b Broker, n Node, local http.Handler, l *slog.Logger) *Web {
	if l == nil {
		l = slog.New(slog.DiscardHandler)
	}
	w := &Web{broker: b, node: n, local: local, queue: newStreamListener(), dials: make(chan struct{}, webDials),
		tlsStreams: &fallbackDialer{node: n, kind: streamHTTPTLS, orPlain: streamHTTP}}
	w.stopping = make(chan struct{})
	w.proxy = &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.Header[peerHeader] = []string{r.In.RemoteAddr, netio.DialledAddr(r.In)}
			r.Out.Header.Set(extendHeader, "1")
			// The transport would resend a request with either header after a lost response.
			r.Out.Header.Del("Idempotency-Key")
			r.Out.Header.Del("X-Idempotency-Key")
			r.Out.Header.Del(tlsHeader)
			r.Out.Header.Del(accountHeader)
			if account, ok := httpauth.LocalAdministrator(r.In); ok {
				r.Out.Header.Set(accountHeader, url.PathEscape(account))
				r.Out.URL.Host += adminHostSuffix
			} else if info := netio.TLSFrom(r.In.Context()); info != nil {
				r.Out.Header.Set(tlsHeader, base64.StdEncoding.EncodeToString(appendTLSInfo(nil, info)))
				r.Out.URL.Host += tlsHostSuffix
			}
			// Forward the raw query unchanged. ReverseProxy drops unparsable parameters, which
			// would make a conditional delete unconditional.
			r.Out.URL.RawQuery = r.In.URL.RawQuery
		},
		Transport: &http.Transport{DialContext: w.dial, MaxConnsPerHost: webConnections, MaxIdleConnsPerHost: webConnections,
			IdleConnTimeout: webIdleTimeout, DisableCompression: true},
		ErrorHandler: func(rw http.ResponseWriter, r *http.Request, err error) {
			l.Debug("failed to proxy HTTP request to the leader", "error", err)
			reason := "the leader is unreachable from this node"
			if errors.Is(err, errNoNodeTLS) {
				writeUnavailable(rw, errNoNodeTLS.Error())
				return
			}
			if out, ok := rw.(*waitingWriter); ok && out.evicted.Load() {
				rw.Header().Set("Connection", "close") // the rest of the body is not read
				reason = fairshare.ErrEvicted.Error()
			}
			if r.Method != http.MethodGet && r.Method != http.MethodHead {
				reason += "; the request may have taken effect"
			}
			writeUnavailable(rw, reason)
		},
		ErrorLog: log.New(io.Discard, "", 0),
	}
	w.server = &http.Server{Handler: http.HandlerFunc(w.serveProxied), ReadHeaderTimeout: webHeaderTimeout, IdleTimeout: 2 * webIdleTimeout,
		MaxHeaderBytes: webMaxHeaderBytes + 1024, ErrorLog: log.New(io.Discard, "", 0)}
	w.server.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		s := c.(webStream)
		return context.WithValue(netio.WithRelay(ctx, s.from), streamKindKey{}, s.kind)
	}
	for _, kind := range []cluster.StreamKind{streamHTTPAdmin, streamHTTPTLS, streamHTTP} {
		n.HandleStream(kind, func(from cluster.Member, c net.Conn) {
			if kind == streamHTTPAdmin && !isAuthenticated(c) {
				_ = c.Close()
				return
			}
			w.queue.put(webStream{c, from.NodeID, kind})
		})
	}
	w.work.Go(func() { _ = w.server.Serve(w.queue) })
	return w
}

// ServeHTTP handles a client's request locally or proxies it to the leader.
func (w *Web) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	if _, local := httpauth.LocalAdministrator(r); !local { // its server is not one of the node's
		w.watchShutdown(r)
	}
	server, here := w.findLeader(r.Context())
	switch {
	case here:
		r.Header.Del(peerHeader)
		r.Header.Del(tlsHeader)
		w.local.ServeHTTP(rw, r)
	case server == "":
		writeUnavailable(rw, "the cluster has no leader; a majority of the nodes must be up")
	default:
		w.forward(rw, r, server)
	}
}

// forward proxies a request to the leader, once it has one of the connections.
func (w *Web) forward(rw http.ResponseWriter, r *http.Request, server string) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	user := claimedUser(r) // unverified, so it divides only the share of the client's host
	out := &waitingWriter{ResponseWriter: rw, giveUp: time.AfterFunc(webResponseTimeout, cancel),
		user: user, connection: fairshare.Connection(ctx), consumes: consumes(r)}
	defer out.giveUp.Stop()
	began := time.Now()
	out.slot = w.slots.of(server).Wait(ctx, fairshare.Owner{Host: fairshare.HostOf(r.RemoteAddr), User: user}, out.evict)
	if out.slot == nil {
		writeUnavailable(rw, fmt.Sprintf("all %d connections from this node to the leader are busy with other "+
			"requests or reserved for other clients; try again, or use another node", webConnections))
		return
	}
	defer out.slot.Release()
	if time.Since(began) > webLeaderWait { // otherwise a timeout would blame the leader for the wait
		out.allow(webResponseTimeout)
	}
	r = r.Clone(ctx)
	if r.ContentLength != 0 {
		r.Body = &forwardedBody{body: out.slot.Body(r.Body)}
	}
	// The transport pools connections by host, so the host name encodes the leader's server ID.
	r.URL.Scheme, r.URL.Host = "http", hex.EncodeToString([]byte(server))
	if isTrace(r) {
		w.forwardTrace(out, r, server)
		return
	}
	w.proxy.ServeHTTP(out, r)
}

// forwardedBody is a request's body whose Close does not wait for a Read in progress. ReverseProxy
// closes the body before it returns, so a client that has stopped sending would not get the leader's
// response. The server closes the original body.
type forwardedBody struct {
	body   io.Reader
	closed atomic.Bool
}

func (b *forwardedBody) Read(p []byte) (int, error) {
	if b.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	return b.body.Read(p)
}

func (b *forwardedBody) Close() error {
	b.closed.Store(true)
	return nil
}

// findLeader waits up to webLeaderWait for a leader. It returns here == true if this node serves
// clients, and otherwise the leader's server ID, which is empty if there is no leader.
func (w *Web) findLeader(ctx context.Context) (server string, here bool) {
	limit := time.NewTimer(webLeaderWait)
	defer limit.Stop()
	for {
		changed := w.broker.Changed()
		if w.broker.Where().Serving {
			return "", true
		}
		if at := w.node.Leadership(); at.Server != "" && !at.Local {
			return at.Server, false
		}
		select {
		case <-changed:
		case <-limit.C:
			return "", false
		case <-ctx.Done():
			return "", false
		}
	}
}

func (w *Web) dial(ctx context.Context, _, address string) (net.Conn, error) {
	name, _, _ := strings.Cut(address, ":")
	name, forTLS := strings.CutSuffix(name, tlsHostSuffix)
	name, forAdmin := strings.CutSuffix(name, adminHostSuffix)
	server, err := hex.DecodeString(name)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	select {
	case w.dials <- struct{}{}:
		defer func() { <-w.dials }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if forTLS {
		c, _, err := w.tlsStreams.dial(ctx, string(server))
		return c, err
	}
	if !forAdmin {
		return w.node.DialStream(ctx, string(server), streamHTTP)
	}
	c, err := w.node.DialStream(ctx, string(server), streamHTTPAdmin)
	if err == nil && !isAuthenticated(c) {
		return nil, errors.Join(errNoNodeTLS, c.Close())
	}
	return c, err
}

// serveProxied handles a request proxied by another node. It never proxies the request again, which
// prevents loops.
func (w *Web) serveProxied(rw http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), webLeaderWait)
	_, here := w.findLeader(ctx)
	cancel()
	if !here {
		writeUnavailable(rw, "a leader change is in progress; try again")
		return
	}
	addresses := append(r.Header.Values(peerHeader), "", "")
	r.RemoteAddr = cmp.Or(addresses[0], r.RemoteAddr)
	r.Header.Del(peerHeader)
	ctx = context.WithValue(r.Context(), http.LocalAddrContextKey, textAddr(addresses[1]))
	r = r.WithContext(netio.WithTLS(ctx, forwardedTLS(r)))
	r.Header.Del(tlsHeader)
	if account, err := url.PathUnescape(r.Header.Get(accountHeader)); err == nil && streamKindOf(r) == streamHTTPAdmin {
		r = httpauth.AsLocalAdministrator(r, account)
	}
	if r.Header.Get(extendHeader) != "" {
		rw = grantingWriter{rw}
	}
	w.local.ServeHTTP(rw, r)
}

func streamKindOf(r *http.Request) cluster.StreamKind {
	kind, _ := r.Context().Value(streamKindKey{}).(cluster.StreamKind)
	return kind
}

// forwardedTLS returns the TLS details that another node added to a request, or nil.
func forwardedTLS(r *http.Request) *netio.TLSInfo {
	if streamKindOf(r) != streamHTTPTLS {
		return nil
	}
	info, _ := readTLSInfo(base64.NewDecoder(base64.StdEncoding, strings.NewReader(r.Header.Get(tlsHeader))))
	return info
}

// Close waits for the requests that other nodes have proxied to this node. If ctx is cancelled
// first, it closes their connections.
func (w *Web) Close(ctx context.Context) {
	w.stop()
	if w.server.Shutdown(ctx) != nil {
		_ = w.server.Close()
	}
	w.work.Wait()
	w.proxy.Transport.(*http.Transport).CloseIdleConnections()
}

// writeUnavailable sends a 503 response in the management API's error format.
func writeUnavailable(rw http.ResponseWriter, reason string) {
	b, _ := json.Marshal(map[string]string{"error": "service_unavailable", "reason": reason}) // encoding strings cannot fail
	rw.Header().Set("Content-Type", "application/json")
	rw.Header().Set("Retry-After", "1")
	rw.WriteHeader(http.StatusServiceUnavailable)
	_, _ = rw.Write(b)
}

// streamListener adapts streams from other nodes to net.Listener.
type streamListener struct {
	conns  chan net.Conn // never closed
	closed chan struct{} // closed by Close
	once   sync.Once
}

func newStreamListener() *streamListener {
	return &streamListener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (l *streamListener) put(c net.Conn) {
	select {
	case l.conns <- c:
	case <-l.closed:
		_ = c.Close()
	}
}

// Accept waits for the next stream from another node.
func (l *streamListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close makes current and future calls of Accept fail.
func (l *streamListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr returns a placeholder, since the listener has no address of its own.
func (l *streamListener) Addr() net.Addr { return textAddr("nodes") }
