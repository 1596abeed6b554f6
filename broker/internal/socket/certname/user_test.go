package certname

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
)

func TestUsers(t *testing.T) {
	const principal = "\x06\x0a\x2b\x06\x01\x04\x01\x82\x37\x14\x02\x03\xa0\x05\x0c\x03a@b"
	name := func(tag int, value string) asn1.RawValue {
		return asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: tag, IsCompound: tag == tagOtherName, Bytes: []byte(value)}
	}
	names, err := asn1.Marshal([]asn1.RawValue{name(tagDNS, "a.example"), name(tagEmail, "a@example.com"),
		name(tagOtherName, principal), name(tagDNS, "b.example"), name(tagURI, "SPIFFE://example/a")})
	if err != nil {
		t.Fatal(err)
	}
	certificate := tlstest.NewCA(t, "ca").Issue(t, "", func(c *x509.Certificate) {
		cn := asn1.ObjectIdentifier{2, 5, 4, 3}
		c.Subject = pkix.Name{PostalCode: []string{"1,2"},
			ExtraNames: []pkix.AttributeTypeAndValue{{Type: cn, Value: "Users"}, {Type: cn, Value: "ann"}}}
		c.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 17}, Value: names}}
	}).TLS.Leaf
	for _, c := range []struct {
		user  Func
		index int
		want  User
	}{
		{CommonName, 0, User{"Users,ann", "ann"}},
		{DistinguishedName, 0, User{`CN=ann,CN=Users,2.5.4.17=1\,2`, `CN=ann,CN=Users,POSTALCODE=1\,2`}},
		{DNS, 0, User{Name: "a.example"}}, {DNS, 1, User{Name: "b.example"}}, {DNS, 2, User{}},
		{Email, 0, User{Name: "a@example.com"}},
		{URI, 0, User{"SPIFFE://example/a", "spiffe://example/a"}},
		{OtherName, 0, User{Name: "a@b"}},
	} {
		if got, none := c.user(certificate, c.index), c.user(new(x509.Certificate), 0); got != c.want || none != (User{}) {
			t.Errorf("got %q and %q, want %q and nothing", got, none, c.want)
		}
	}
}

func FuzzNames(f *testing.F) {
	f.Add([]byte("0\x0c1\x0a0\x08\x06\x03U\x04\x03\x0c\x01\n"))
	f.Add([]byte("0\x0a\xa0\x08\x06\x01\x2b\xa0\x03\x0c\x01a"))
	f.Fuzz(func(t *testing.T, der []byte) {
		OtherName(&x509.Certificate{Extensions: []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 17}, Value: der}}}, 0)
		formatRFC2253(der)
		if name := Format(der); strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r >= '~' }) {
			t.Errorf("%q is not escaped", name)
		}
	})
}
