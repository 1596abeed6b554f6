package amqpclient

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"

	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/cluster/pemfile"
)

const maxPEMBytes = 4 << 20

// tlsConfig returns nil for an amqp:// URI. Files are read for each connection, so renewed
// certificates need no restart.
func tlsConfig(u spec.URI) (_ *tls.Config, err error) {
	t := u.TLS
	if t == nil {
		return nil, nil
	}
	host, _, _ := net.SplitHostPort(u.Address)
	c := &tls.Config{ServerName: cmp.Or(t.ServerName, host), InsecureSkipVerify: t.SkipVerify}
	var cas []byte
	if t.CAFile != "" {
		if cas, err = readPEM("cacertfile", t.CAFile); err != nil {
			return nil, err
		}
		if c.RootCAs = x509.NewCertPool(); !c.RootCAs.AppendCertsFromPEM(cas) {
			return nil, fmt.Errorf("cacertfile %q holds no PEM certificate", t.CAFile)
		}
	}
	if t.CertFile != "" {
		pair, err := readKeyPair(t, cas)
		if err != nil {
			return nil, err
		}
		c.Certificates = []tls.Certificate{pair}
	}
	anyName := t.ServerName == "disable"
	if anyName {
		c.ServerName, c.InsecureSkipVerify = "", true
	}
	if !t.SkipVerify {
		c.VerifyConnection = func(s tls.ConnectionState) (err error) {
			if anyName {
				if s.VerifiedChains, err = verifyChain(s.PeerCertificates, c.RootCAs); err != nil {
					return err
				}
			}
			if t.Depth < 0 || slices.ContainsFunc(s.VerifiedChains, func(c []*x509.Certificate) bool { return len(c)-2 <= t.Depth }) {
				return nil
			}
			return fmt.Errorf("the server's chain has more than %d intermediate certificates; raise depth", t.Depth)
		}
	}
	return c, nil
}

// verifyChain is the standard verification of a server without the check of its name.
func verifyChain(sent []*x509.Certificate, roots *x509.CertPool) ([][]*x509.Certificate, error) {
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, c := range sent[1:] {
		options.Intermediates.AddCert(c)
	}
	return sent[0].Verify(options)
}

// explainName adds the remedies if err says that the server's certificate lacks the expected name.
func explainName(err error) error {
	if _, wrong := errors.AsType[x509.HostnameError](err); wrong {
		return fmt.Errorf("%w; set the URI parameter server_name_indication to one of the certificate's alternative "+
			"names, or use server_name_indication=disable to accept any certificate from the CAs in cacertfile", err)
	}
	return err
}

func readKeyPair(t *spec.TLS, cas []byte) (tls.Certificate, error) {
	certificate, err := readPEM("certfile", t.CertFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := readPEM("keyfile", cmp.Or(t.KeyFile, t.CertFile))
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := pemfile.ClientPair(certificate, key, cas, t.KeyPassword)
	if errors.Is(err, pemfile.ErrEncrypted) {
		err = fmt.Errorf("%w; give its passphrase in the URI parameter password", err)
	}
	return pair, err
}

// readPEM refuses devices and pipes, which could block or never end.
func readPEM(parameter, path string) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && (!info.Mode().IsRegular() || info.Size() > maxPEMBytes) {
		return nil, fmt.Errorf("%s %q must be a regular file of at most %d bytes", parameter, path, maxPEMBytes)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", parameter, err)
	}
	return bytes.ReplaceAll(text, []byte("\ufeff"), nil), nil
}
