package tlstest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig"
)

// Pair is a certificate with its key.
type Pair struct {
	TLS             tls.Certificate
	CertPEM, KeyPEM []byte
}

// CA is a certificate authority.
type CA struct{ Pair }

// Change edits a certificate before it is signed.
type Change func(*x509.Certificate)

// Expired makes a certificate expire a minute before the current time.
func Expired(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }

// NewCA returns a CA with the given common name.
func NewCA(t testing.TB, name string, changes ...Change) *CA {
	t.Helper()
	c := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	return &CA{sign(t, name, c, nil, changes)}
}

// Intermediate returns a CA that this one has signed.
func (ca *CA) Intermediate(t testing.TB, name string, changes ...Change) *CA {
	t.Helper()
	c := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	return &CA{sign(t, name, c, ca, changes)}
}

// Issue returns a certificate with the given common name. It suits a client, and a server on
// localhost, 127.0.0.1 or ::1.
func (ca *CA) Issue(t testing.TB, name string, changes ...Change) Pair {
	t.Helper()
	return sign(t, name, &x509.Certificate{
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		DNSNames:    []string{"localhost"},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback},
	}, ca, changes)
}

// Pool returns a pool that holds only the CA.
func (ca *CA) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(ca.TLS.Leaf)
	return pool
}

// Client returns the configuration of a client that trusts the CA and expects the server name
// localhost. If a pair is given, the client presents it even to a server that asks for another CA.
func (ca *CA) Client(pair ...Pair) *tls.Config {
	config := &tls.Config{RootCAs: ca.Pool(), ServerName: "localhost"}
	if len(pair) > 0 {
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &pair[0].TLS, nil
		}
	}
	return config
}

// Write stores the pair and the CA as cert.pem, key.pem and ca.pem in a new temporary directory.
func (ca *CA) Write(t testing.TB, p Pair) tlsconfig.Files {
	t.Helper()
	dir := t.TempDir()
	f := tlsconfig.Files{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem"),
		CA: filepath.Join(dir, "ca.pem")}
	WriteFile(t, f.Cert, p.CertPEM)
	WriteFile(t, f.Key, p.KeyPEM)
	WriteFile(t, f.CA, ca.CertPEM)
	return f
}

// WriteFile creates a file, or rewrites it in place.
func WriteFile(t testing.TB, path string, data []byte) {
	t.Helper()
	check(t, os.WriteFile(path, data, 0o600))
}

// sign completes and signs c. It is self-signed if ca is nil.
func sign(t testing.TB, name string, c *x509.Certificate, ca *CA, changes []Change) Pair {
	t.Helper()
	c.Subject = pkix.Name{CommonName: name}
	c.NotBefore, c.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
	for _, change := range changes {
		change(c)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	issuer := tls.Certificate{Leaf: c, PrivateKey: key}
	if ca != nil {
		issuer = ca.TLS
	}
	cert, err := x509.CreateCertificate(rand.Reader, c, issuer.Leaf, key.Public(), issuer.PrivateKey)
	check(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	check(t, err)
	p := Pair{CertPEM: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		KeyPEM: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})}
	p.TLS, err = tls.X509KeyPair(p.CertPEM, p.KeyPEM)
	check(t, err)
	return p
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
