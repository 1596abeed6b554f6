package cli

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/warrenmq/warren/cluster/pemfile"
	"github.com/warrenmq/warren/cmd/internal/host/config"
)

// connectTLS holds the TLS flags of the commands that connect to a node. Their variables differ
// from a node's, so that both can be set in one environment.
type connectTLS struct {
	TLS           *bool  `name:"tls" env:"WARREN_TLS" negatable:"" overridable:"" help:"Connect with TLS. This is the default if another TLS flag is given or WARREN_TLS_DIR is set; --no-tls overrides it."`
	TLSCA         string `name:"tls-ca" env:"WARREN_TLS_CA" overridable:"" placeholder:"FILE" help:"PEM file with the CAs that sign the nodes' certificates (default: ca.pem in WARREN_TLS_DIR, or the system's CAs)."`
	TLSClientCert string `name:"tls-client-cert" env:"WARREN_TLS_CLIENT_CERT" overridable:"" placeholder:"FILE" help:"PEM file with a client certificate. Without --user or a token, the certificate is the login (SASL EXTERNAL)."`
	TLSClientKey  string `name:"tls-client-key" env:"WARREN_TLS_CLIENT_KEY" overridable:"" placeholder:"FILE" help:"PEM file with the client certificate's private key (default: the certificate's file)."`
	TLSServerName string `name:"tls-server-name" env:"WARREN_TLS_SERVER_NAME" overridable:"" placeholder:"NAME" help:"Name that the nodes' certificates must be valid for (default: each node's host)."`

	TLSClientKeyPasswordFile string `name:"tls-client-key-password-file" env:"WARREN_TLS_CLIENT_KEY_PASSWORD_FILE" overridable:"" placeholder:"FILE" help:"File with the passphrase of the client certificate's private key, if that is encrypted."`
}

// maxPEMBytes limits the size of a certificate or key file.
const maxPEMBytes = 4 << 20

// nodeTLSDir returns the TLS directory of the node whose environment this command shares, or "" if
// there is none or the node serves its clients without TLS.
func nodeTLSDir() string {
	if strings.EqualFold(os.Getenv("WARREN_CLIENT_TLS"), "off") {
		return ""
	}
	return os.Getenv("WARREN_TLS_DIR")
}

// tlsRequested reports whether the command's own flags or variables ask for TLS.
func (f *connectTLS) tlsRequested() bool {
	if f.TLS != nil {
		return *f.TLS
	}
	return cmp.Or(f.TLSCA, f.TLSClientCert, f.TLSClientKey, f.TLSServerName) != ""
}

// tlsConfig reads the files that the flags name. It returns nil for plain text.
func (f *connectTLS) tlsConfig() (config *tls.Config, err error) {
	dir := nodeTLSDir()
	if !f.tlsRequested() && (f.TLS != nil || dir == "") {
		return nil, nil
	}
	config = &tls.Config{ServerName: f.TLSServerName}
	var cas string
	switch {
	case f.TLSCA != "":
		config.RootCAs, cas, err = readCAs("--tls-ca", f.TLSCA)
	case dir != "":
		config.RootCAs, cas, err = readCAs("WARREN_TLS_DIR", filepath.Join(dir, "ca.pem"))
	}
	if err != nil {
		return nil, err
	}
	if f.TLSClientCert == "" && f.TLSClientKey == "" {
		return config, nil
	}
	certificate, err := f.clientCertificate(cas)
	if err != nil {
		return nil, err
	}
	// Send the certificate even if the node names other CAs, so that both sides report the mismatch.
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &certificate, nil }
	return config, nil
}

// clientCertificate completes the chain from cas, the text of the CA file.
func (f *connectTLS) clientCertificate(cas string) (tls.Certificate, error) {
	if f.TLSClientCert == "" {
		return tls.Certificate{}, usageErrorf("--tls-client-key requires --tls-client-cert")
	}
	cert, err := readPEM("--tls-client-cert", f.TLSClientCert)
	if err != nil {
		return tls.Certificate{}, err
	}
	key := cert
	if f.TLSClientKey != "" {
		if key, err = readPEM("--tls-client-key", f.TLSClientKey); err != nil {
			return tls.Certificate{}, err
		}
	}
	passphrase := ""
	if f.TLSClientKeyPasswordFile != "" {
		if passphrase, err = config.ReadSecret(f.TLSClientKeyPasswordFile); err != nil {
			return tls.Certificate{}, usageErrorf("--tls-client-key-password-file: %w", errors.Unwrap(err)) // without the path
		}
	}
	pair, err := pemfile.ClientPair([]byte(cert), []byte(key), []byte(cas), passphrase)
	problem := ""
	switch {
	case err == nil && time.Now().After(pair.Leaf.NotAfter):
		problem = "the certificate expired on " + pair.Leaf.NotAfter.Format(time.DateOnly) + "; renew it"
	case err == nil:
		return pair, nil
	case !strings.Contains(cert, "BEGIN CERTIFICATE"):
		problem = "the file contains no PEM certificate"
	case !strings.Contains(key, "PRIVATE KEY"):
		problem = "no PEM private key was found; give its file with --tls-client-key"
	case errors.Is(err, pemfile.ErrEncrypted):
		problem = err.Error() + "; give --tls-client-key-password-file"
	case errors.Is(err, pemfile.ErrMismatch):
		problem = err.Error() + "; give a certificate and the key that belongs to it"
	default:
		problem = err.Error()
	}
	return tls.Certificate{}, usageErrorf("--tls-client-cert %s: %s", f.TLSClientCert, problem)
}

func readCAs(flag, path string) (_ *x509.CertPool, text string, _ error) {
	text, err := readPEM(flag, path)
	if err != nil {
		return nil, "", err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM([]byte(text)) {
		return nil, "", usageErrorf("%s: %s contains no PEM certificate; give a CA's certificate, such as ca.pem", flag, path)
	}
	return pool, text, nil
}

// readPEM returns the text of a file without byte order marks, which encoding/pem does not skip.
func readPEM(flag, path string) (string, error) {
	if strings.Contains(path, "-----BEGIN") { // an error from Open would show the key
		return "", usageErrorf("%s: give the name of a file, not its contents", flag)
	}
	file, err := os.Open(path)
	if err != nil {
		return "", usageErrorf("%s: %w", flag, err)
	}
	defer file.Close()
	b, err := io.ReadAll(io.LimitReader(file, maxPEMBytes+1))
	if err != nil {
		return "", usageErrorf("%s: %w", flag, err)
	}
	if len(b) > maxPEMBytes {
		return "", usageErrorf("%s: %s exceeds the limit of %d MiB for a PEM file", flag, path, maxPEMBytes>>20)
	}
	return strings.ReplaceAll(string(b), "\ufeff", ""), nil
}

// tlsHint names the flags that can fix a failed TLS handshake, as a suffix for its error. It
// returns "" for any other error.
func tlsHint(err error) string {
	var alert *net.OpError
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return " (see --tls-ca)"
	case errors.As(err, new(x509.HostnameError)):
		return " (see --tls-server-name)"
	case errors.As(err, new(tls.RecordHeaderError)):
		return " (see --no-tls)"
	case errors.As(err, &alert) && alert.Op == "remote error" && strings.Contains(alert.Error(), "certificate"):
		return " (see --tls-client-cert)"
	}
	return ""
}
