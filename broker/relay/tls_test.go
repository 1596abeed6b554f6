package relay

import (
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/protocol/amqp091"
)

var alice = &netio.TLSInfo{Version: "TLS 1.3", Cipher: "TLS_AES_128_GCM_SHA256", User: "CN=al\r\nice, é"}

// tlsFront is a front end that reports the client's TLS details in connection.start.
var tlsFront = frontFunc(func(c net.Conn) { echoFront(fmt.Sprint(netio.TLSOf(c)))(c) })

// greetAs passes a client with the given TLS details to a node, and returns the text in
// connection.start.
func greetAs(t *testing.T, n *node, info *netio.TLSInfo) string {
	t.Helper()
	near, far, err := pair()
	noError(t, err)
	defer near.Close()
	n.server.start(&clientConn{Conn: far, remote: textAddr("127.0.0.1:1 (proxy)"), local: far.LocalAddr(), tls: info})
	_, _ = near.Write(amqp091.ProtocolHeader[:])
	return expectStart(t, near)
}

func TestLeaderSeesTheClientsTLS(t *testing.T) {
	n := newFakeCluster()
	n.lead("a")
	a, b := n.start(t, "a", tlsFront), n.start(t, "b", tlsFront)
	expect := func(given, want *netio.TLSInfo, dials int) {
		t.Helper()
		if got := greetAs(t, b, given); !strings.HasPrefix(got, fmt.Sprint(want, " 127.0.0.1:1 (proxy)")) {
			t.Errorf("the leader saw %q, want %v", got, want)
		}
		eventually(t, "the client to leave", func() bool { return len(b.server.relayed()) == 0 })
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.dialled != dials {
			t.Errorf("the follower dialled %d times, want %d", n.dialled, dials)
		}
		n.dialled = 0
	}
	expect(alice, alice, 1)
	expect(nil, nil, 1)

	certified := *alice
	certified.Certificate = netio.CertificateInfo{Subject: "CN=alice", Issuer: "CN=ca", Validity: "then - later"}
	expect(&certified, &certified, 1)
	a.HandleStream(streamAMQPCertificate, nil) // a leader that knows only the login name
	expect(&certified, alice, 2)
	expect(&certified, alice, 1)

	current := n.handlers["a"][streamAMQPTLS]
	a.HandleStream(streamAMQPTLS, nil) // an older leader
	expect(nil, nil, 1)
	expect(alice, nil, 2)
	expect(alice, nil, 1)
	expect(&certified, nil, 2)

	a.HandleStream(streamAMQPTLS, current) // upgraded and elected again
	n.lead("a")
	expect(alice, alice, 1)
}

func TestClientCannotSupplyTLSDetailsOverHTTP(t *testing.T) {
	n := newFakeCluster()
	n.lead("a")
	webs := map[string]*Web{}
	for _, name := range []string{"a", "b"} {
		node := &fakeNode{n, name}
		webs[name] = NewWeb(node, node, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, netio.TLSFrom(r.Context()), r.Header[tlsHeader], len(r.Header.Get("Authorization")))
		}), nil)
	}
	defer func() { webs["b"].Close(t.Context()); webs["a"].Close(t.Context()); n.work.Wait() }()
	forged := base64.StdEncoding.EncodeToString(appendTLSInfo(nil, &netio.TLSInfo{User: "admin"}))
	token := "Bearer " + strings.Repeat("t", 32<<10)
	expect := func(through http.Handler, given, want *netio.TLSInfo) {
		t.Helper()
		r := httptest.NewRequestWithContext(netio.WithTLS(t.Context(), given), "GET", "/api/overview", nil)
		r.Header = http.Header{tlsHeader: {forged, forged}, "Connection": {tlsHeader}, "Authorization": {token}}
		w := httptest.NewRecorder()
		through.ServeHTTP(w, r)
		if w.Body.String() != fmt.Sprint(want, []string{}, len(token)) {
			t.Errorf("the leader saw %q, want %v", w.Body, want)
		}
	}
	for _, w := range webs {
		expect(w, alice, alice)
		expect(w, nil, nil)
		expect(w, &netio.TLSInfo{Version: "TLS 1.2"}, &netio.TLSInfo{Version: "TLS 1.2"})
	}

	// An older follower passes the header along, on the only stream kind that it knows.
	expect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.URL.Scheme, r.URL.Host, r.RequestURI = "http", "61", "" // "a" in hexadecimal
		answer, err := webs["b"].proxy.Transport.RoundTrip(r)
		noError(t, err)
		defer answer.Body.Close()
		_, _ = io.Copy(w, answer.Body)
	}), nil, nil)

	webs["b"].proxy.Transport.(*http.Transport).CloseIdleConnections()
	webs["a"].node.HandleStream(streamHTTPTLS, nil) // an older leader
	expect(webs["b"], alice, nil)
}
