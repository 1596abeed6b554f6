package websocket

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/coder/websocket"

	"github.com/warrenmq/warren/broker/internal/socket/netio"
)

const (
	maxRequestBytes = 32 << 10    // browsers also send the cookies of the host's other ports
	lingerTimeout   = time.Second // for a refused client to read the response
)

// Subprotocol describes how a protocol uses WebSocket.
type Subprotocol struct {
	names    []string // under which clients offer it, the preferred one first
	optional bool     // a client may offer none at all
	marked   bool     // input may also be text, and output has marks; see Mark
}

// The subprotocols.
var (
	AMQP  = &Subprotocol{names: []string{"amqp"}, optional: true}
	MQTT  = &Subprotocol{names: []string{"mqtt", "mqttv3.1"}}
	STOMP = &Subprotocol{names: []string{"v12.stomp", "v11.stomp", "v10.stomp", "stomp"}, optional: true, marked: true}
)

// Is reports whether Accept has returned c.
func Is(c net.Conn) bool {
	_, ok := c.(*conn)
	return ok
}

// Accept reads an HTTP request for any path from c and upgrades it. The request must suit the
// subprotocol, and the Origin of another site must be in origins, where "*" matches all. Otherwise
// Accept explains the refusal to the client and closes c.
//
// The caller limits the handshake with a deadline on c. It keeps limiting reads until a read
// deadline is set on the result. Without marks, each Write starts a message. A failed one is final.
func Accept(c net.Conn, subprotocol *Subprotocol, origins []string) (net.Conn, error) {
	limited := &io.LimitedReader{R: c, N: maxRequestBytes}
	upgraded := newConn(c)
	w := &response{socket: &upgraded.socket, in: bufio.NewReader(limited), header: http.Header{}}
	r, err := http.ReadRequest(w.in)
	_, broken := errors.AsType[*net.OpError](err)
	switch {
	case err != nil && limited.N == 0:
		err = w.refuse(http.StatusRequestHeaderFieldsTooLarge,
			"the request exceeds %d bytes; send fewer headers or cookies", maxRequestBytes)
	case broken:
	case err != nil:
		err = w.refuse(http.StatusBadRequest, "the request is incomplete or not valid HTTP; use a WebSocket client")
	default:
		if err = w.check(r, subprotocol, origins); err == nil {
			// The library's own check of the origin admits the Host, which allows DNS rebinding.
			upgraded.messages, err = websocket.Accept(w, r, &websocket.AcceptOptions{
				Subprotocols: subprotocol.names, InsecureSkipVerify: true,
				CompressionMode: websocket.CompressionDisabled, OnPingReceived: upgraded.queuePong})
		}
	}
	if err != nil {
		if w.status != 0 && w.send() == nil {
			netio.Linger(c, lingerTimeout)
		}
		_ = c.Close()
		return nil, err
	}
	upgraded.peer = netio.RequestSource(c, r.Header)
	if subprotocol.marked {
		upgraded.framer = new(framer)
	}
	// Paho for Java sends none of these headers, and disconnects when it gets a ping or a pong.
	upgraded.start(subprotocol != MQTT || mayBeBrowser(r) || hasHeader(r, "Origin", "Sec-WebSocket-Extensions"))
	return upgraded, nil
}

// check refuses a request that is no upgrade, or has the wrong origin or subprotocol.
func (w *response) check(r *http.Request, subprotocol *Subprotocol, origins []string) error {
	if !hasToken(r.Header, "Upgrade", "websocket") || !hasToken(r.Header, "Connection", "upgrade") {
		w.header.Set("Upgrade", "websocket")
		return w.refuse(http.StatusUpgradeRequired, "this port accepts HTTP only as a WebSocket upgrade with the "+
			"subprotocol %q, so a proxy must forward the Upgrade and Connection headers; "+
			"for the console and the HTTP API, use the node's HTTP port (--http-addr)", subprotocol.names[0])
	}
	for _, origin := range r.Header.Values("Origin") {
		want := normalize(origin)
		if !isOwnOrigin(r, want) && !slices.ContainsFunc(origins, func(o string) bool { return o == "*" || normalize(o) == want }) {
			return w.refuse(http.StatusForbidden,
				"the origin %.300q is not allowed for the host %.300q; add it to --websocket-origins, "+
					"make the proxy pass on the Host header, or send no Origin header", origin, r.Host)
		}
	}
	offered := func(name string) bool { return hasToken(r.Header, "Sec-WebSocket-Protocol", name) }
	if !slices.ContainsFunc(subprotocol.names, offered) &&
		(!subprotocol.optional || r.Header.Get("Sec-WebSocket-Protocol") != "") {
		return w.refuse(http.StatusBadRequest,
			"the request does not offer the subprotocol %q; list it in Sec-WebSocket-Protocol", subprotocol.names[0])
	}
	return nil
}

// isOwnOrigin reports whether a normalized origin names the host that the client dialled, as those
// of client libraries do. A page must also have the same port and use HTTPS, because any site can
// point its own name at this node (DNS rebinding), but then fails the TLS handshake.
func isOwnOrigin(r *http.Request, origin string) bool {
	if mayBeBrowser(r) {
		return origin == normalize("https://"+r.Host)
	}
	u, err := url.Parse(origin)
	return err == nil && u.Hostname() != "" && strings.EqualFold(u.Hostname(), (&url.URL{Host: r.Host}).Hostname())
}

// mayBeBrowser looks for headers that browsers add to a handshake, and that a page cannot remove.
func mayBeBrowser(r *http.Request) bool {
	return hasHeader(r, "User-Agent", "Accept-Language", "Cache-Control", "Pragma", "Sec-Fetch-Mode")
}

func hasHeader(r *http.Request, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return r.Header.Values(name) != nil })
}

func hasToken(h http.Header, name, token string) bool {
	for item := range strings.SplitSeq(strings.Join(h.Values(name), ","), ",") {
		if strings.EqualFold(strings.TrimSpace(item), token) {
			return true
		}
	}
	return false
}

var defaultPorts = map[string]string{"http": ":80", "ws": ":80", "https": ":443", "wss": ":443"}

// normalize returns an origin in lower case, without a trailing slash or a default port.
func normalize(origin string) string {
	origin = strings.TrimSuffix(strings.ToLower(origin), "/")
	scheme, _, _ := strings.Cut(origin, "://")
	return strings.TrimSuffix(origin, defaultPorts[scheme])
}

// response is an http.ResponseWriter and http.Hijacker for a connection without an HTTP server.
type response struct {
	socket net.Conn
	in     *bufio.Reader
	status int
	header http.Header
	body   bytes.Buffer
}

func (w *response) Header() http.Header         { return w.header }
func (w *response) WriteHeader(status int)      { w.status = status }
func (w *response) Write(b []byte) (int, error) { return w.body.Write(b) }

// Hijack sends the response. The library points the reader at the socket, which lifts the limit on
// the request and keeps any frames that were read with it.
func (w *response) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return w.socket, bufio.NewReadWriter(w.in, bufio.NewWriter(w.socket)), w.send()
}

// refuse prepares an error response and returns its text as an error.
func (w *response) refuse(status int, format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	http.Error(w, err.Error(), status)
	return err
}

func (w *response) send() error {
	r := http.Response{ProtoMajor: 1, ProtoMinor: 1, StatusCode: w.status, Header: w.header}
	if w.status != http.StatusSwitchingProtocols {
		r.Body, r.ContentLength, r.Close = io.NopCloser(&w.body), int64(w.body.Len()), true
	}
	var b bytes.Buffer
	_ = r.Write(&b) // cannot fail in memory
	_, err := w.socket.Write(b.Bytes())
	return err
}
