package migrate

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/cluster/pemfile"
)

// parameters returns the parameters of an AMQP URL, which may be nil. A + is no space in them.
func parameters(u *url.URL) url.Values {
	if u == nil {
		return nil
	}
	query, _ := url.ParseQuery(strings.ReplaceAll(u.RawQuery, "+", "%2B")) // Warren refuses the shovel
	return query
}

// sourceTLS holds this process's TLS configurations for the source.
type sourceTLS struct {
	management, amqp *tls.Config
	// unread says which files of the AMQP URL this host lacks. They may be meant for Warren's nodes
	// alone, so that matters only if a connection fails.
	unread error
}

// newSourceTLS applies the parameters of --from-amqp as a shovel does. The management API gets the
// client certificate too, and trusts the CAs as well.
func newSourceTLS(o Options) (s sourceTLS, err error) {
	s.management = cmp.Or(o.TLS, new(tls.Config)).Clone()
	if o.AMQP == nil || o.AMQP.Scheme != "amqps" {
		s.amqp = s.management
		return s, nil
	}
	query := parameters(o.AMQP)
	read := func(name string) []byte {
		if query.Get(name) == "" {
			return nil
		}
		text, err := os.ReadFile(query.Get(name))
		if err != nil {
			s.unread = errors.Join(s.unread, fmt.Errorf("this command needs the URL's %s too: %w", name, err))
		}
		return bytes.TrimPrefix(text, []byte("\ufeff"))
	}
	certificate, authorities := read("certfile"), read("cacertfile")
	key := certificate
	if query.Get("keyfile") != "" {
		key = read("keyfile")
	}
	if certificate != nil && key != nil {
		pair, err := pemfile.ClientPair(certificate, key, authorities, query.Get("password"))
		if err != nil {
			return s, fmt.Errorf("certfile and keyfile of --from-amqp: %w", err)
		}
		s.management.Certificates = []tls.Certificate{pair}
	}
	if authorities != nil {
		pool := s.management.RootCAs
		if pool == nil {
			pool, _ = x509.SystemCertPool() // nil if the system has none
		}
		s.management.RootCAs = cmp.Or(pool, x509.NewCertPool()).Clone()
		if !s.management.RootCAs.AppendCertsFromPEM(authorities) {
			return s, fmt.Errorf("cacertfile %q of --from-amqp holds no PEM certificate", query.Get("cacertfile"))
		}
		s.amqp = s.management.Clone()
		if o.TLS == nil { // as for the shovels, the file replaces the system's CAs
			s.amqp.RootCAs = x509.NewCertPool()
			s.amqp.RootCAs.AppendCertsFromPEM(authorities)
		}
	} else {
		s.amqp = s.management.Clone()
	}
	return s, applyVerification(s.amqp, query)
}

// applyVerification applies the parameters that decide which server certificates are accepted.
func applyVerification(c *tls.Config, query url.Values) error {
	c.ServerName = query.Get("server_name_indication")
	anyName := c.ServerName == "disable"
	if anyName {
		c.ServerName, c.InsecureSkipVerify = "0.0.0.0", true // crypto/tls sends no name for an address
	}
	switch query.Get("verify") {
	case "verify_none":
		c.InsecureSkipVerify = true
		return nil
	case "", "verify_peer":
	default:
		return errors.New("verify of --from-amqp must be verify_peer or verify_none")
	}
	if !query.Has("depth") && !anyName {
		return nil
	}
	depth, err := strconv.ParseUint(cmp.Or(query.Get("depth"), "255"), 10, 8)
	if err != nil {
		return errors.New("depth of --from-amqp must be a whole number from 0 to 255")
	}
	c.VerifyConnection = func(s tls.ConnectionState) (err error) {
		if anyName {
			if s.VerifiedChains, err = verifyChain(s.PeerCertificates, c.RootCAs); err != nil {
				return err
			}
		}
		if slices.ContainsFunc(s.VerifiedChains, func(c []*x509.Certificate) bool { return len(c)-2 <= int(depth) }) {
			return nil
		}
		return fmt.Errorf("the server's chain has more than %d intermediate certificates; raise depth", depth)
	}
	return nil
}

// verifyChain is the standard verification of a server without the check of its name.
func verifyChain(sent []*x509.Certificate, roots *x509.CertPool) ([][]*x509.Certificate, error) {
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, c := range sent[1:] {
		options.Intermediates.AddCert(c)
	}
	return sent[0].Verify(options)
}
