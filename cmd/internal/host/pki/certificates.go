package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/atomicfile"
)

const (
	// DefaultLifetime is how long a node's or user's certificate is valid by default. It is below
	// the 825 days that Apple's systems accept.
	DefaultLifetime = 730 * 24 * time.Hour
	// CALifetime is how long a CA is valid. No certificate outlasts its CA.
	CALifetime = 3650 * 24 * time.Hour
	// clockSkew is how far a certificate is backdated, for hosts whose clocks are behind.
	clockSkew = time.Hour
)

// keyPair is a certificate with its private key.
type keyPair struct{ tls.Certificate }

// newCA returns a self-signed CA. A random suffix tells its name from those of other generations
// and clusters.
func newCA(name string) (*keyPair, error) {
	return sign(&x509.Certificate{
		Subject:  pkix.Name{CommonName: name + " " + rand.Text()[:8]},
		NotAfter: time.Now().Add(CALifetime),
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		IsCA:     true, MaxPathLenZero: true,
	}, nil)
}

// issue returns a new key and a certificate for it that ca has signed.
func (ca *keyPair) issue(name string, hosts []string, lifetime time.Duration,
	usage ...x509.ExtKeyUsage) (*keyPair, error) {
	now := time.Now()
	if now.After(ca.Leaf.NotAfter) {
		return nil, fmt.Errorf("the CA expired on %s: replace it with warren tls rotate",
			ca.Leaf.NotAfter.Format(time.DateOnly))
	}
	template := &x509.Certificate{
		Subject:  pkix.Name{CommonName: name},
		NotAfter: now.Add(min(lifetime, ca.Leaf.NotAfter.Sub(now))),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: usage,
	}
	for _, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return sign(template, ca)
}

// sign generates a key and certifies it. If ca is nil, the certificate is self-signed.
func sign(template *x509.Certificate, ca *keyPair) (*keyPair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template.NotBefore, template.BasicConstraintsValid = time.Now().Add(-clockSkew), true
	if ca == nil {
		ca = &keyPair{tls.Certificate{Leaf: template, PrivateKey: key}}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, ca.Leaf, key.Public(), ca.PrivateKey)
	if err != nil {
		return nil, err
	}
	leaf, err := x509.ParseCertificate(der)
	return &keyPair{tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}}, err
}

func (p *keyPair) certificatePEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.Leaf.Raw})
}

// write stores the key and then the certificate, so that a new certificate implies a new key.
func (p *keyPair) write(dir, certName, keyName string) error {
	der, err := x509.MarshalPKCS8PrivateKey(p.PrivateKey)
	if err != nil {
		return err
	}
	key := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
	if err := atomicfile.Replace(filepath.Join(dir, keyName), key, secretFile); err != nil {
		return err
	}
	return atomicfile.Replace(filepath.Join(dir, certName), p.certificatePEM(), publicFile)
}

func readCA(dir, certName, keyName string) (*keyPair, error) {
	path := filepath.Join(dir, certName)
	pair, err := tls.LoadX509KeyPair(path, filepath.Join(dir, keyName))
	if err != nil {
		return nil, fmt.Errorf("read the CA %s: %w; restore it and its key from a backup", path, err)
	}
	return &keyPair{pair}, nil
}

// readCertificate returns the first certificate in a PEM file.
func readCertificate(path string) (*x509.Certificate, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if block, _ := pem.Decode(data); block != nil {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			return c, nil
		}
	}
	return nil, fmt.Errorf("%s is not a PEM certificate: delete it and issue it again", path)
}

// hostsOf returns the names and addresses that a certificate covers.
func hostsOf(c *x509.Certificate) []string {
	hosts := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}
