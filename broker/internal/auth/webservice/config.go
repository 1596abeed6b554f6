package webservice

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/oauth"
	"github.com/warrenmq/warren/cluster/pemfile"
)

const defaultTimeout = 5 * time.Second

// Config has the fields of server.HTTPAuth, which describes them.
type Config struct {
	UserURL, VhostURL, ResourceURL, TopicURL string
	Get                                      bool
	Timeout, CacheTime                       time.Duration
	CAFile, CertFile, KeyFile                string
	AllowPlain, Only                         bool
}

// subject is what a question is about. Each has its own URL.
type subject uint8

const (
	aboutUser subject = iota
	aboutVhost
	aboutResource
	aboutTopic
	subjects
)

func (s subject) String() string { return [...]string{"user", "vhost", "resource", "topic"}[s] }

// Problems returns an error for each invalid setting, which begins with its flag.
func (c Config) Problems() []error {
	_, problems := c.parse()
	return problems
}

func (c Config) parse() (urls [subjects]*url.URL, problems []error) {
	for s, text := range [subjects]string{c.UserURL, c.VhostURL, c.ResourceURL, c.TopicURL} {
		var err error
		if urls[s], err = parseURL(text, c.AllowPlain); err != nil {
			problems = append(problems, fmt.Errorf("--auth-http-%s-url: %w", subject(s), err))
		}
	}
	if (c.CertFile == "") != (c.KeyFile == "") {
		problems = append(problems, errors.New("--auth-http-cert: must be set together with --auth-http-key"))
	}
	return urls, problems
}

// parseURL does not quote text in its errors, because a URL may hold a secret.
func parseURL(text string, allowPlain bool) (*url.URL, error) {
	switch u, err := url.Parse(text); {
	case text == "":
		return nil, errors.New("is required with the other settings for HTTP authentication")
	case err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" || strings.Contains(u.RawQuery, " "):
		return nil, errors.New("must be a URL like https://HOST/PATH")
	case exposesPasswords(u) && !allowPlain:
		return nil, errors.New("would be asked without encryption; use https://, or set --auth-http-allow-plain")
	default:
		return u, nil
	}
}

// exposesPasswords reports whether requests to u leave the host unencrypted.
func exposesPasswords(u *url.URL) bool {
	ip, _ := netip.ParseAddr(u.Hostname())
	return u.Scheme == "http" && !ip.Unmap().IsLoopback() && !strings.EqualFold(u.Hostname(), "localhost")
}

// tlsConfig reads the files. The client certificate is read again for each connection, so that its
// renewal needs no restart.
func (c Config) tlsConfig() (*tls.Config, error) {
	roots, err := oauth.ReadRoots(c.CAFile)
	if err != nil {
		return nil, fmt.Errorf("--auth-http-ca: %w", err)
	}
	config := &tls.Config{RootCAs: roots}
	if c.CertFile == "" {
		return config, nil
	}
	first, err := c.readCertificate()
	if err != nil {
		return nil, fmt.Errorf("--auth-http-cert and --auth-http-key: %w", err)
	}
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if current, err := c.readCertificate(); err == nil {
			return &current, nil
		}
		return &first, nil // the files are being replaced
	}
	return config, nil
}

func (c Config) readCertificate() (tls.Certificate, error) {
	certificate, certErr := os.ReadFile(c.CertFile)
	key, keyErr := os.ReadFile(c.KeyFile)
	if err := errors.Join(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	ca, _ := os.ReadFile(c.CAFile) // it only completes the chain
	return pemfile.ClientPair(certificate, key, ca, "")
}
