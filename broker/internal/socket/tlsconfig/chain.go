package tlsconfig

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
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
	return s.trusted().last
}

var (
	errUnknownCA = errors.New("no CA in cluster-ca.pem has signed it")
	errValidity  = errors.New("a certificate in its chain has expired or is not valid yet")
)

func suitsServer(c *x509.Certificate) bool {
	return len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) == 0 ||
		slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth) || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// checkMutual returns an error if a node with the same CAs would reject the certificate.
func checkMutual(pair *tls.Certificate, roots *x509.CertPool) error {
	opt := x509.VerifyOptions{Roots: cmp.Or(roots, x509.NewCertPool()), Intermediates: x509.NewCertPool()}
	for _, c := range Chain(pair)[1:] {
		opt.Intermediates.AddCert(c)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		opt.KeyUsages = []x509.ExtKeyUsage{usage}
		_, err := pair.Leaf.Verify(opt)
		switch invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err); {
		case isInvalid && invalid.Reason == x509.Expired:
			return errValidity
		case isInvalid && invalid.Reason == x509.IncompatibleUsage:
			return errors.New("it is not valid for both server and client authentication")
		case errors.As(err, new(x509.UnknownAuthorityError)):
			return errUnknownCA
		case err != nil:
			return err
		}
	}
	return nil
}
