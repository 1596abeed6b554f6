package identity

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/youmark/pkcs8"
)

const passphrase = "open sesame"

func TestCertificates(t *testing.T) {
	t.Parallel()
	f := newServerFiles(t)
	f.check(t, startWarren(t, fmt.Sprintf(`client-tls = "allow"
		tls-user-from = "distinguished-name"
		tls-cert = '%s'
		tls-key = '%s'
		tls-client-ca = '%s'
		tls-key-password-file = '%s'`, f.cert, f.key, f.cas, write(t, "passphrase", []byte(passphrase+"\r\n")))))
}

// serverFiles is a certificate without its chain, its encrypted key, and a CA file with the chain.
type serverFiles struct {
	cert, key, cas string
	root, signer   *certificate
}

func newServerFiles(t *testing.T) serverFiles {
	root := issue(t, nil, authority("root"))
	middle := issue(t, root, authority("middle"))
	signer := issue(t, middle, authority("signer"))
	leaf := issue(t, signer, localhost)
	key, err := pkcs8.MarshalPrivateKey(leaf.PrivateKey, []byte(passphrase), nil)
	must(t, err)
	return serverFiles{write(t, "cert.pem", leaf.pem()), write(t, "key.pem", encode("ENCRYPTED PRIVATE KEY", key)),
		write(t, "ca.pem", slices.Concat(middle.pem(), root.pem(), signer.pem())), root, signer}
}

type attributes = pkix.RelativeDistinguishedNameSET

func attribute(oid asn1.ObjectIdentifier, tag int, value string) attributes {
	return attributes{{Type: oid, Value: asn1.RawValue{Tag: tag, Bytes: []byte(value)}}}
}

func at(number, tag int, value string) attributes {
	return attribute(asn1.ObjectIdentifier{2, 5, 4, number}, tag, value)
}

const utf8, printable, ia5 = asn1.TagUTF8String, asn1.TagPrintableString, asn1.TagIA5String

var (
	email  = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}
	domain = asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 25}
	uid    = asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 1}
)

// subjects lists certificates' subjects with their users. rabbit is RabbitMQ's if it differs.
var subjects = []struct {
	subject      pkix.RDNSequence
	user, rabbit string
}{
	{subject: pkix.RDNSequence{at(6, printable, "CH"), at(10, utf8, "Example"), at(3, utf8, "h1"), attribute(email, ia5, "ops@example.com")},
		user: "EMAILADDRESS=ops@example.com,CN=h1,O=Example,C=CH"},
	{subject: pkix.RDNSequence{attribute(domain, ia5, "com"), attribute(domain, ia5, "example"), at(11, utf8, "People"), attribute(uid, utf8, "ann")},
		user: "UID=ann,OU=People,DC=example,DC=com"},
	{subject: pkix.RDNSequence{attribute(domain, ia5, "com"), attribute(uid, utf8, "bob")},
		user: "0.9.2342.19200300.100.1.1=#1303626f62,0.9.2342.19200300.100.1.25=#1303636f6d", rabbit: "UID=bob,DC=com"},
	{subject: pkix.RDNSequence{at(4, utf8, "a"), at(42, utf8, "b"), at(43, utf8, "c"), at(44, utf8, "d"), at(12, utf8, "e"),
		at(65, utf8, "f"), at(5, printable, "1"), at(7, utf8, "g"), at(8, utf8, "h")},
		user: "ST=h,L=g,SERIALNUMBER=1,PSEUDONYM=f,TITLE=e,GENERATIONQUALIFIER=d,INITIALS=c,GIVENNAME=b,SN=a"},
	{subject: pkix.RDNSequence{at(9, utf8, "Main St"), at(17, printable, "8000"), at(46, printable, "q"), at(97, utf8, "NTR-1"), at(41, utf8, "n")},
		user: "2.5.4.41=n,2.5.4.97=NTR-1,2.5.4.46=q,2.5.4.17=8000,2.5.4.9=Main St"},
	{subject: pkix.RDNSequence{at(10, utf8, `#A, "B" <c>+d;e\=# `), at(3, utf8, " Zoë~")},
		user: `CN=\ Zo\C3\AB\7E,O=\#A\, \"B\" \<c\>\+d\;e\\=#\ `},
	{subject: pkix.RDNSequence{at(10, asn1.TagT61String, "M\xfc"), at(3, asn1.TagBMPString, "\x00a\x20\xac")},
		user: `CN=a\E2\82\AC,O=M\C3\BC`},
	{subject: pkix.RDNSequence{at(3, utf8, "Users"), slices.Concat(at(3, utf8, "a"), at(11, utf8, "b"))},
		user: "CN=a+OU=b,CN=Users"},
	{subject: pkix.RDNSequence{attribute(asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 2}, ia5, "r1")},
		user: "1.2.840.113549.1.9.2=r1", rabbit: `1.2.840.113549.1.9.2=\<\<22\,2\,114\,49\>\>`},
}

// check logs in with each subject, as a client that trusts only the root.
func (f serverFiles) check(t *testing.T, n node) {
	roots := x509.NewCertPool()
	roots.AddCert(f.root.Leaf)
	for _, c := range subjects {
		if n.isRabbitMQ {
			c.user = cmp.Or(c.rabbit, c.user)
		}
		subject, err := asn1.Marshal(c.subject)
		must(t, err)
		config := &tls.Config{RootCAs: roots, ServerName: "localhost",
			Certificates: []tls.Certificate{issue(t, f.signer, x509.Certificate{RawSubject: subject}).Certificate}}
		n.addUser(t, c.user)
		conn, err := amqp.DialTLS_ExternalAuth("amqps://"+n.amqps, config)
		if err != nil {
			t.Errorf("%s: %v", c.user, err)
			continue
		}
		must(t, conn.Close())
	}
}

type certificate struct{ tls.Certificate }

func (c *certificate) pem() []byte { return encode("CERTIFICATE", c.Leaf.Raw) }

func encode(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

var localhost = x509.Certificate{Subject: pkix.Name{CommonName: "localhost"}, DNSNames: []string{"localhost"}}

func authority(name string) x509.Certificate {
	return x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign}
}

// issue returns a certificate that is signed by ca, or by itself if ca is nil.
func issue(t *testing.T, ca *certificate, template x509.Certificate) *certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
	ca = cmp.Or(ca, &certificate{tls.Certificate{Leaf: &template, PrivateKey: key}})
	der, err := x509.CreateCertificate(rand.Reader, &template, ca.Leaf, key.Public(), ca.PrivateKey)
	must(t, err)
	leaf, err := x509.ParseCertificate(der)
	must(t, err)
	return &certificate{tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}}
}
