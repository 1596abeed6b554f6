package pki

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"time"

	"github.com/warrenmq/warren/cluster"
)

// All releases must agree on the derivation, and on the CA's subject.
const (
	cookieSalt     = "warren cookie 1 "
	cookieRounds   = 600_000
	cookieKeyBytes = 32
	cookieCA       = "Warren cookie CA"
)

// minCookieBytes is the length below which a cookie counts as guessable. RabbitMQ generates 20 letters.
const minCookieBytes = 20

// FromCookie derives the credentials between nodes from their Erlang cookie. Clusters with different
// domains get different credentials. The node's own key is new at each call.
//
// The cookie is the only secret that RabbitMQ's set-ups give to all nodes. Any host that reaches a
// node can test guesses offline, so PBKDF2 stretches it. The salt cannot depend on the list of nodes,
// which grows.
func FromCookie(cookie, domain string) (cluster.TLS, error) {
	stretched, err := pbkdf2.Key(sha256.New, cookie, []byte(cookieSalt+domain), cookieRounds, cookieKeyBytes)
	if err != nil {
		return cluster.TLS{}, err
	}
	gossipKey, gossipErr := hkdf.Expand(sha256.New, stretched, "gossip", cookieKeyBytes)
	seed, seedErr := hkdf.Expand(sha256.New, stretched, "ca", cookieKeyBytes)
	_, key, keyErr := ed25519.GenerateKey(rand.Reader)
	if err := errors.Join(gossipErr, seedErr, keyErr); err != nil {
		return cluster.TLS{}, err
	}
	caKey := ed25519.NewKeyFromSeed(seed)
	ca := &x509.Certificate{Subject: pkix.Name{CommonName: cookieCA}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign}
	if ca, err = signForever(ca, caKey, ca, caKey); err != nil {
		return cluster.TLS{}, err
	}
	leaf, err := signForever(&x509.Certificate{Subject: pkix.Name{CommonName: "Warren node"}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}, key, ca, caKey)
	if err != nil {
		return cluster.TLS{}, err
	}
	certificate, roots := &tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf}, x509.NewCertPool()
	roots.AddCert(ca)
	return cluster.TLS{Mode: cluster.TLSRequire, Secret: "Erlang cookie", ShortSecret: len(cookie) < minCookieBytes,
		Certificate: func() *tls.Certificate { return certificate },
		Roots:       func() *x509.CertPool { return roots },
		GossipKeys:  func() [][]byte { return [][]byte{gossipKey} }}, nil
}

// signForever issues a certificate that is valid whatever a node's clock says.
func signForever(template *x509.Certificate, key ed25519.PrivateKey, ca *x509.Certificate, caKey ed25519.PrivateKey) (*x509.Certificate, error) {
	template.NotBefore, template.NotAfter = time.Unix(0, 0), time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
	der, err := x509.CreateCertificate(rand.Reader, template, ca, key.Public(), caKey)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}
