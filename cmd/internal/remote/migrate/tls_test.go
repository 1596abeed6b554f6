package migrate

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/internal/host/pki"
)

func TestTLSParametersOfTheAMQPURL(t *testing.T) {
	authority, err := pki.Init(t.TempDir(), []pki.Node{{Name: "n", Hosts: []string{"rabbit.example"}}}, pki.Options{})
	must(t, err)
	must(t, authority.IssueClient("mover"))
	own, client := authority.NodeDir("n"), authority.ClientDir("mover")
	pair, err := tls.LoadX509KeyPair(filepath.Join(own, "cert.pem"), filepath.Join(own, "key.pem"))
	must(t, err)
	ca, err := os.ReadFile(authority.CAFile())
	must(t, err)
	server := &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert,
		ClientCAs: x509.NewCertPool(), SessionTicketsDisabled: true}
	server.ClientCAs.AppendCertsFromPEM(ca)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer listener.Close()
	expand := strings.NewReplacer("CERT", "certfile="+filepath.Join(client, "cert.pem"), "KEY", "keyfile="+filepath.Join(client, "key.pem"),
		"CA", "cacertfile="+authority.CAFile(), "ANY", "server_name_indication=disable", "NAME", "server_name_indication=rabbit.example")
	for query, want := range map[string]string{
		"CERT&KEY&CA&NAME&depth=0":     "",
		"CERT&KEY&verify=verify_none":  "",
		"CERT&KEY&CA&NAME.org":         "rabbit.example.org",
		"CERT&KEY&CA&ANY&depth=0":      "",
		"CERT&KEY&ANY":                 "unknown authority",
		"CERT&KEY&NAME":                "x509",
		"certfile=missing&KEY&CA&NAME": "needs the URL's certfile too",
		"CERT&CA&NAME":                 "certfile and keyfile",
		"verify=no":                    "verify_peer or verify_none",
	} {
		address, err := ParseAMQPURL("amqps://" + listener.Addr().String() + "?" + expand.Replace(query))
		must(t, err)
		secure, err := newSourceTLS(Options{AMQP: address})
		if err == nil {
			err = secure.unread
		}
		if err == nil {
			accepted := make(chan error, 1)
			go func() {
				conn, err := listener.Accept()
				if err == nil {
					err = tls.Server(conn, server).Handshake()
					conn.Close()
				}
				accepted <- err
			}()
			_, err = (&counter{address: *address, tls: secure.amqp, timeout: stopTimeout}).connect(t.Context(), "/")
			if <-accepted == nil { // the server speaks no AMQP
				err = nil
			}
		}
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %v, want %q", query, err, want)
		}
	}
}

func TestEncryptedKeyInTheAMQPURL(t *testing.T) {
	const dir = "../../../../cluster/pemfile/testdata/"
	address, err := ParseAMQPURL("amqps://localhost?password=secret&certfile=" + dir + "certificate.pem&keyfile=" + dir + "aes256.pem")
	must(t, err)
	if secure, err := newSourceTLS(Options{AMQP: address}); err != nil || len(secure.amqp.Certificates) != 1 {
		t.Errorf("no client certificate: %v", err)
	}
}
