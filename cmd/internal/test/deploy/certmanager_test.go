//go:build kubernetes && linux

package deploy

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"
)

const certManagerExample = repository + "/deploy/helm/cert-manager/"

// certManagerSpec has the fields of an Issuer and of a Certificate.
type certManagerSpec struct {
	CA struct {
		SecretName string `yaml:"secretName"`
	}
	IsCA       bool                  `yaml:"isCA"`
	CommonName string                `yaml:"commonName"`
	DNSNames   []string              `yaml:"dnsNames"`
	SecretName string                `yaml:"secretName"`
	IssuerRef  struct{ Name string } `yaml:"issuerRef"`
	Usages     []string
}

// issueCertificates creates the example's Secrets in place of cert-manager. They lack ca.crt, which the
// chart must not use.
func issueCertificates(r release) {
	text, err := os.ReadFile(certManagerExample + "certificates.yaml")
	check(r.t, err)
	issuers := map[string]string{} // names of Secrets; "" for a self-signing issuer
	for document := range strings.SplitSeq(string(text), "\n---\n") {
		var o struct {
			Kind     string
			Metadata metadata
			Spec     certManagerSpec
		}
		check(r.t, yaml.Unmarshal([]byte(document), &o))
		if o.Kind == "Issuer" {
			issuers[o.Metadata.Name] = o.Spec.CA.SecretName
			continue
		}
		r.createSecret(o.Spec.SecretName, o.Spec.issue(r.t, r.secrets()[issuers[o.Spec.IssuerRef.Name]]))
	}
}

// issue returns the data of a Certificate's Secret. ca is that of its issuer, or nil.
func (s certManagerSpec) issue(t *testing.T, ca map[string][]byte) map[string][]byte {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	c := &x509.Certificate{Subject: pkix.Name{CommonName: s.CommonName}, DNSNames: s.DNSNames, IsCA: s.IsCA,
		BasicConstraintsValid: true, NotBefore: time.Now(), NotAfter: time.Now().AddDate(0, 3, 0)}
	for _, usage := range s.Usages {
		switch usage {
		case "server auth":
			c.ExtKeyUsage = append(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
		case "client auth":
			c.ExtKeyUsage = append(c.ExtKeyUsage, x509.ExtKeyUsageClientAuth)
		}
	}
	issuer := tls.Certificate{Leaf: c, PrivateKey: key}
	if ca != nil {
		issuer, err = tls.X509KeyPair(ca["tls.crt"], ca["tls.key"])
		check(t, err)
	}
	certificate, err := x509.CreateCertificate(rand.Reader, c, issuer.Leaf, key.Public(), issuer.PrivateKey)
	check(t, err)
	private, err := x509.MarshalECPrivateKey(key)
	check(t, err)
	return map[string][]byte{
		"tls.crt": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}),
		"tls.key": pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: private}),
	}
}

func TestCertManagerExample(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "warren", "certificates")
	issueCertificates(r)
	secrets := r.secrets()
	for _, ca := range []string{"warren-nodes-ca", "warren-server-ca"} {
		check(t, request(http.MethodPost, r.path("configmaps"),
			object{"metadata": object{"name": ca}, "data": object{"ca.crt": string(secrets[ca]["tls.crt"])}}, nil))
	}
	r.helm("--values", certManagerExample+"values.yaml")
	nodes, _ := r.rollOut()
	expectMembers(t, nodes[0], 3)
	app := defaultApplication(r)
	app.tls = &tls.Config{RootCAs: certPool(secrets["warren-server-ca"]["tls.crt"]), ServerName: "warren"}
	app.publish(r.endpoints("warren", 5671))
	app.expectNothingLost(r.endpoints("warren", 5671)[0])
}
