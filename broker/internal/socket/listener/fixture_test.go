package listener

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/warrenmq/warren/broker/internal/socket/certname"
	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig"
	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
)

// testTimeout limits waits for events that should happen promptly, even on a loaded machine.
const testTimeout = time.Minute

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newTLS returns a TLS whose certificate and client CA are those of ca.
func newTLS(t testing.TB, ca *tlstest.CA, required bool) (*TLS, tlsconfig.Files) {
	t.Helper()
	files := ca.Write(t, ca.Issue(t, "node"))
	store, err := tlsconfig.Load(files, nil)
	must(t, err)
	return NewTLS(store, required, func(c *x509.Certificate) certname.User { return certname.CommonName(c, 0) }), files
}

// fixture is a listener on loopback.
type fixture struct {
	*Listener
	t   testing.TB
	log tlstest.Log
}

func listen(t testing.TB, p Port) *fixture {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	f := &fixture{t: t}
	p.Log = f.log.Logger()
	f.Listener = New(l, p)
	return f
}

// connect returns both ends of a connection on which nothing has been sent.
func (f *fixture) connect() (client *net.TCPConn, server *conn) {
	f.t.Helper()
	near, err := net.Dial("tcp", f.Addr().String())
	must(f.t, err)
	far, err := f.Accept()
	must(f.t, err)
	for _, c := range []net.Conn{near, far} {
		_ = c.SetDeadline(time.Now().Add(testTimeout))
		f.t.Cleanup(func() { _ = c.Close() })
	}
	return near.(*net.TCPConn), far.(*conn)
}

// greet sends one byte from the client and back, and returns the errors of both sides. A side that
// fails closes its end.
func greet(client, server net.Conn) (clientErr, serverErr error) {
	done := make(chan error)
	go func() {
		_, err := client.Write([]byte{1})
		if err == nil {
			_, err = client.Read(make([]byte, 1))
		}
		if err != nil {
			_ = client.Close()
		}
		done <- err
	}()
	if _, serverErr = io.CopyN(server, server, 1); serverErr != nil {
		_ = server.Close()
	}
	return <-done, serverErr
}

// connectTLS returns both ends of a connection after its handshake.
func (f *fixture) connectTLS(config *tls.Config) (*tls.Conn, *conn) {
	f.t.Helper()
	socket, server := f.connect()
	client := tls.Client(socket, config)
	clientErr, serverErr := greet(client, server)
	must(f.t, clientErr)
	must(f.t, serverErr)
	return client, server
}

// securePair returns both ends of a TLS connection to a new listener.
func securePair(t testing.TB) (*tls.Conn, *conn) {
	t.Helper()
	ca := tlstest.NewCA(t, "ca")
	secure, _ := newTLS(t, ca, false)
	return listen(t, Port{TLS: secure}).connectTLS(ca.Client())
}

// expectLog checks that the log has exactly one line, which contains text.
func (f *fixture) expectLog(text string) {
	f.t.Helper()
	if all := f.log.Lines(""); len(all) != 1 || !strings.Contains(all[0], text) {
		f.t.Errorf("logged %q, want one line with %q", all, text)
	}
}

// send passes input to a new connection, followed by the end of the stream. It returns the server's
// end, what that read, and what the client was sent.
func (f *fixture) send(input string) (server *conn, read, answer string) {
	f.t.Helper()
	client, server := f.connect()
	_, err := io.WriteString(client, input)
	must(f.t, err)
	must(f.t, client.CloseWrite())
	got, err := io.ReadAll(server)
	must(f.t, err)
	_ = server.Close()
	sent, _ := io.ReadAll(client)
	return server, string(got), string(sent)
}
