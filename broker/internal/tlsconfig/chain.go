package tlsconfig

import (
	"crypto/tls"
	"crypto/x509"
)

// Chain returns the certificates that c presents, starting with the leaf. c may be nil.
func Chain(c *tls.Certificate) (chain []*x509.Certificate) {
	if c == nil {
		return nil
	}
	for _, der := range c.Certificate {
		if parsed, err := x509.ParseCertificate(der); err == nil {
			chain = append(chain, parsed)
		}
	}
	return chain
}

// LastRoot returns the CA that expires last, or nil if there is no CA file.
func (s *Store) LastRoot() *x509.Certificate {
	s.Refresh()
	if a := s.roots.Load(); a != nil {
		return a.last
	}
	return nil
}
