package server_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
)

// route is a client's way to a node.
type route struct {
	t      *testing.T
	dial   func(ctx context.Context, address string) (net.Conn, error)
	header string      // PROXY header
	tls    *tls.Config // nil for plain text
}

func dialTCP(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

func (r route) connect(ctx context.Context, address string) (net.Conn, error) {
	c, err := r.dial(ctx, address)
	if err != nil {
		return nil, err
	}
	if r.header != "" {
		_, _ = io.WriteString(c, r.header)
	}
	if r.tls == nil {
		return c, nil
	}
	secure := tls.Client(c, r.tls)
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = c.Close()
		return nil, err
	}
	return secure, nil
}

// amqp logs in as guest, unless a mechanism is given.
func (r route) amqp(address string, sasl ...amqp.Authentication) (*amqp.Connection, error) {
	c, err := amqp.DialConfig("amqp://guest:guest@localhost", amqp.Config{SASL: sasl,
		Dial: func(_, _ string) (net.Conn, error) { return r.connect(r.t.Context(), address) }})
	if err == nil {
		r.t.Cleanup(func() { _ = c.Close() })
	}
	return c, err
}

// native logs in as guest, unless the options say otherwise.
func (r route) native(address string, options ...client.Option) (*client.Connection, error) {
	if len(options) == 0 {
		options = append(options, client.WithCredentials("guest", "guest"))
	}
	c, err := client.Dial(r.t.Context(), []string{address}, append(options, client.WithDialer(r.connect))...)
	if err == nil {
		r.t.Cleanup(func() { _ = c.Close(context.Background()) })
	}
	return c, err
}

// get requests a path as guest, with a header as large as a token. It returns the status and body.
func (r route) get(address, path string) string {
	request, err := http.NewRequest("GET", "http://guest:guest@"+address+path, nil)
	succeed(r.t, err)
	request.Header.Set("Padding", strings.Repeat("x", 33<<10))
	dial := func(ctx context.Context, _, to string) (net.Conn, error) { return r.connect(ctx, to) }
	answer, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}).Do(request)
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()
	body, _ := io.ReadAll(answer.Body)
	return answer.Status + " " + string(body)
}

func succeed(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expectText(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, part := range want {
		if !strings.Contains(got, part) {
			t.Errorf("got %.500q, want %q", got, part)
		}
	}
}

// roundTrip publishes a message of several TLS records and gets it back.
func roundTrip(t *testing.T, c *amqp.Connection) {
	t.Helper()
	ch, err := c.Channel()
	succeed(t, err)
	q, err := ch.QueueDeclare("", false, true, true, false, nil)
	succeed(t, err)
	deliveries, err := ch.Consume(q.Name, "", true, false, false, false, nil)
	succeed(t, err)
	body := bytes.Repeat([]byte("0123456"), 50_000)
	succeed(t, ch.Publish("", q.Name, false, false, amqp.Publishing{Body: body}))
	if got := (<-deliveries).Body; !bytes.Equal(got, body) {
		t.Errorf("got a different body of %d bytes", len(got))
	}
}

func clientTLS(t *testing.T, ca *tlstest.CA, mode server.ClientTLSMode) server.ClientTLS {
	f := ca.Write(t, ca.Issue(t, "node"))
	return server.ClientTLS{CertFile: f.Cert, KeyFile: f.Key, ClientCAFile: f.CA, Mode: mode}
}

// startOnLoopback runs a single node on real sockets.
func startOnLoopback(t *testing.T, c server.ClientTLS) (*server.Server, *tlstest.Log) {
	t.Helper()
	log, config := new(tlstest.Log), nodetest.Loopback(t)
	c.AMQPSAddr = "127.0.0.1:0"
	config.ClientTLS, config.Logger, config.Cluster.SegmentBytes = c, log.Logger(), 1<<20
	return nodetest.Serve(t, config).Server, log
}

// expectServed checks all three protocols.
func expectServed(t *testing.T, r route, s *server.Server, amqpAddr string) {
	t.Helper()
	c, err := r.amqp(amqpAddr)
	succeed(t, err)
	roundTrip(t, c)
	n, err := r.native(s.NativeAddr())
	succeed(t, err)
	_, err = n.Users(t.Context(), "")
	succeed(t, err)
	expectText(t, r.get(s.HTTPAddr(), "/api/overview"), "200 OK")
}

func TestRequiredTLSIsExplainedToPlainClients(t *testing.T) {
	t.Parallel()
	ca := tlstest.NewCA(t, "ca")
	s, log := startOnLoopback(t, clientTLS(t, ca, ""))
	expectServed(t, route{t: t, dial: dialTCP, tls: ca.Client()}, s, s.AMQPSAddr())

	plain := route{t: t, dial: dialTCP}
	_, port, _ := net.SplitHostPort(s.AMQPSAddr())
	for address, want := range map[string]string{s.AMQPAddr(): "requires TLS; connect with amqps:// to port " + port,
		s.AMQPSAddr(): "requires TLS; connect with amqps://"} {
		_, err := plain.amqp(address)
		if e, ok := errors.AsType[*amqp.Error](err); !ok || e.Code != 530 || !strings.HasSuffix(e.Reason, want) {
			t.Errorf("got %v, want 530 with %q", err, want)
		}
	}
	if _, err := plain.native(s.NativeAddr()); !errors.Is(err, client.ErrNotAllowed) ||
		!strings.Contains(err.Error(), "requires TLS") {
		t.Errorf("native: got %v", err)
	}
	expectText(t, plain.get(s.HTTPAddr(), "/healthz/live"), "200 OK")
	for _, path := range []string{"/api/overview", "/healthz/../metrics"} {
		expectText(t, plain.get(s.HTTPAddr(), path), "400 Bad Request", "requires TLS")
	}
	if got := log.Lines("refused a plain-text connection"); len(got) != 5 {
		t.Errorf("logged %q, want five refusals", got)
	}
}

func TestAllowedTLSServesBothKindsOfClient(t *testing.T) {
	t.Parallel()
	ca := tlstest.NewCA(t, "ca")
	s, log := startOnLoopback(t, clientTLS(t, ca, server.ClientTLSAllow))
	secure := route{t: t, dial: dialTCP, tls: ca.Client()}
	expectServed(t, secure, s, s.AMQPSAddr())
	expectServed(t, route{t: t, dial: dialTCP}, s, s.AMQPAddr())
	if _, err := secure.amqp(s.AMQPAddr()); err == nil || len(log.Lines("amqps:// to port")) != 1 {
		t.Errorf("TLS on the plain port: got %v and logged %q", err, log.Lines("TLS"))
	}
}

func TestTLSClientsOfAPlainNodeFailAtOnce(t *testing.T) {
	t.Parallel()
	s, log := startOnLoopback(t, server.ClientTLS{})
	secure := route{t: t, dial: dialTCP, tls: tlstest.NewCA(t, "ca").Client()}
	for _, address := range []string{s.NativeAddr(), s.AMQPAddr(), s.HTTPAddr()} {
		if _, err := secure.connect(t.Context(), address); !errors.As(err, new(tls.RecordHeaderError)) {
			t.Errorf("got %v, want an answer that is not TLS", err)
		}
	}
	if got := log.Lines("TLS is off on this node"); len(got) != 3 || s.AMQPSAddr() != "" {
		t.Errorf("logged %q; the AMQPS address is %q", got, s.AMQPSAddr())
	}
}

// The user guest may log in only from this host.
func TestClientsOfALocalProxyAreNotLocal(t *testing.T) {
	t.Parallel()
	s, log := startOnLoopback(t, server.ClientTLS{ProxyFrom: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}})
	expectServed(t, route{t: t, dial: dialTCP, header: "PROXY TCP4 127.0.0.1 127.0.0.1 1 2\r\n"}, s, s.AMQPAddr())
	for header, peer := range map[string]string{"": " (proxy)", "PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\n": "192.0.2.1:1"} {
		r := route{t: t, dial: dialTCP, header: header}
		_, amqpErr := r.amqp(s.AMQPAddr())
		_, nativeErr := r.native(s.NativeAddr())
		if amqpErr == nil || !errors.Is(nativeErr, client.ErrAccessRefused) || len(log.Lines(peer)) == 0 {
			t.Errorf("%q: got %v and %v, and logged %q", header, amqpErr, nativeErr, log.Lines("refused"))
		}
		expectText(t, r.get(s.HTTPAddr(), "/api/overview"), "401")
		expectText(t, r.get(s.HTTPAddr(), "/healthz/live"), "200 OK")
	}
}

func TestForwardedRequestsAreNotLocal(t *testing.T) {
	t.Parallel()
	s, _ := startOnLoopback(t, server.ClientTLS{})
	for header, want := range map[string]int{"X-Other": 200, "x-forwarded-for": 401, "Forwarded": 401, "X-Real-IP": 401} {
		r, _ := http.NewRequest("GET", "http://guest:guest@"+s.HTTPAddr()+"/api/whoami", nil)
		r.Header, r.Close = http.Header{header: {"127.0.0.1"}}, true
		got, err := http.DefaultClient.Do(r)
		succeed(t, err)
		succeed(t, got.Body.Close())
		expectText(t, header+": "+got.Status, http.StatusText(want))
	}
}

func TestListedProxiesReportTheirClients(t *testing.T) {
	t.Parallel()
	local := []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
	s, log := startOnLoopback(t, server.ClientTLS{ProxyFrom: local, ForwardedFrom: local})
	r, _ := http.NewRequest("GET", "http://guest:guest@"+s.HTTPAddr()+"/api/whoami", nil)
	r.Header, r.Close = http.Header{"X-Forwarded-For": {"127.0.0.1, 192.0.2.1"}}, true
	got, err := http.DefaultClient.Do(r)
	succeed(t, err)
	succeed(t, got.Body.Close())
	expectText(t, got.Status, "401")
	expectText(t, strings.Join(log.Lines("login refused"), ""), "192.0.2.1:")
}

func TestCertificateLoginThroughEveryNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ca := tlstest.NewCA(t, "ca")
		nodes := startNodes(t, 3, func(c *server.Config) {
			c.ClientTLS = clientTLS(t, ca, "")
			c.ClientTLS.AMQPSAddr = c.Cluster.NodeID + ":5671"
		})
		leader := nodes.Leader()
		admin := route{t: t, dial: nodes.Dialer("client"), tls: ca.Client()}
		c, err := admin.native(leader.NativeAddr())
		succeed(t, err)
		succeed(t, c.PutUser(t.Context(), client.User{Name: "alice"}))
		succeed(t, c.PutPermission(t.Context(),
			client.Permission{Vhost: "/", User: "alice", Configure: ".*", Write: ".*", Read: ".*"}))
		alice, bob := admin, admin
		alice.tls, bob.tls = ca.Client(ca.Issue(t, "alice")), ca.Client(ca.Issue(t, "bob"))
		for _, n := range nodes.Nodes {
			c, err := alice.amqp(n.AMQPSAddr(), &amqp.ExternalAuth{})
			succeed(t, err)
			roundTrip(t, c)
			expectText(t, admin.get(n.HTTPAddr(), "/api/connections"), `"user":"alice"`,
				c.LocalAddr().String())
			succeed(t, c.Close())
			_, err = alice.native(n.NativeAddr(), client.WithExternalAuth())
			succeed(t, err)
			for _, other := range []route{admin, bob} {
				if _, err := other.amqp(n.AMQPSAddr(), &amqp.ExternalAuth{}); err == nil {
					t.Error("a client without the certificate of a user logged in")
				}
			}
		}
	})
}

func TestPortsTreatClientCertificatesDifferently(t *testing.T) {
	ca := tlstest.NewCA(t, "ca")
	anonymous := route{t: t, dial: dialTCP, tls: ca.Client()}
	known, stranger := anonymous, anonymous
	known.tls = ca.Client(ca.Issue(t, "app"))
	stranger.tls = ca.Client(tlstest.NewCA(t, "other").Issue(t, "app"))
	for general, ports := range map[server.ClientCerts]map[string]server.ClientCerts{
		server.ClientCertsRequired: {"https": server.ClientCertsNone, "native": server.ClientCertsOptional},
		server.ClientCertsNone:     {"amqps": server.ClientCertsRequired, "native": server.ClientCertsOptional},
	} {
		c := clientTLS(t, ca, "")
		c.ClientCerts, c.PortClientCerts = general, ports
		s, _ := startOnLoopback(t, c)
		_, err := known.amqp(s.AMQPSAddr())
		succeed(t, err)
		if _, err := anonymous.amqp(s.AMQPSAddr()); err == nil {
			t.Errorf("%s: AMQP serves a client without a certificate", general)
		}
		_, err = anonymous.native(s.NativeAddr())
		succeed(t, err)
		expectText(t, anonymous.get(s.HTTPAddr(), "/api/whoami"), "200 OK")
		expectText(t, stranger.get(s.HTTPAddr(), "/api/whoami"), "200 OK")
	}
}

func TestBothSpellingsOfASubjectLogIn(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ca, log := tlstest.NewCA(t, "ca"), new(nodetest.Log)
		n := startNodes(t, 3, log.Capture, func(c *server.Config) {
			c.ClientTLS = clientTLS(t, ca, "")
			c.ClientTLS.AMQPSAddr, c.ClientTLS.UserFrom = c.Cluster.NodeID+":5671", server.UserFromDistinguishedName
		})
		long, follower := strings.Repeat("x", 70), n.Followers()[0]
		r := route{t: t, dial: n.Dialer("client"), tls: ca.Client(ca.Issue(t, long+"ë"))}
		if _, err := r.amqp(follower.AMQPSAddr(), &amqp.ExternalAuth{}); err == nil || log.Count(long, "C3", "AB") != 1 {
			t.Fatalf("without a user: got %v and the log\n%s", err, log)
		}
		admin, err := r.native(follower.NativeAddr())
		succeed(t, err)
		for _, name := range []string{"CN=" + long + `\C3\AB`, "CN=" + long + "ë"} { // the second takes precedence
			succeed(t, admin.PutUser(t.Context(), client.User{Name: name}))
			succeed(t, admin.PutPermission(t.Context(), client.Permission{Vhost: "/", User: name, Write: ".*"}))
			conn, err := r.amqp(follower.AMQPSAddr(), &amqp.ExternalAuth{})
			succeed(t, err)
			succeed(t, publishWith(conn, "amq.direct", "", name))
			_, err = r.native(follower.NativeAddr(), client.WithExternalAuth())
			succeed(t, err)
		}
	})
}
