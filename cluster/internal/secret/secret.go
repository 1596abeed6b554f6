// Package secret derives the credentials between nodes from a secret that they share.
package secret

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
)

// All releases must agree on the derivation, and on the CA's subject.
const (
	salt     = "warren cookie 1 "
	rounds   = 600_000
	keyBytes = 32
	caName   = "Warren cookie CA"
)

// Credentials authenticate a node to the others that know the secret.
type Credentials struct {
	Certificate *tls.Certificate // its key is new at each derivation
	Roots       *x509.CertPool
	GossipKey   []byte
}

// Derive returns the credentials of a secret. Different domains give different credentials.
//
// Any host that reaches a node can test guesses offline, so PBKDF2 stretches the secret. The salt
// cannot depend on the list of nodes, which grows.
func Derive(secret, domain string) (Credentials, error) {
	stretched, err := pbkdf2.Key(sha256.New, secret, []byte(salt+domain), rounds, keyBytes)
	if err != nil {
		return Credentials{}, err
	}
	gossipKey, gossipErr := hkdf.Expand(sha256.New, stretched, "gossip", keyBytes)
	seed, seedErr := hkdf.Expand(sha256.New, stretched, "ca", keyBytes)
	_, key, keyErr := ed25519.GenerateKey(rand.Reader)
	if err := errors.Join(gossipErr, seedErr, keyErr); err != nil {
		return Credentials{}, err
	}
	caKey := ed25519.NewKeyFromSeed(seed)
	ca := &x509.Certificate{Subject: pkix.Name{CommonName: caName}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign}
	if ca, err = signForever(ca, caKey, ca, caKey); err != nil {
		return Credentials{}, err
	}
	leaf, err := signForever(&x509.Certificate{Subject: pkix.Name{CommonName: "Warren node"}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}, key, ca, caKey)
	if err != nil {
		return Credentials{}, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(ca)
	return Credentials{&tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf}, roots, gossipKey}, nil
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
