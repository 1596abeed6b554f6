package certname

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"slices"
	"testing"
)

type attributes = pkix.RelativeDistinguishedNameSET

func attribute(oid asn1.ObjectIdentifier, tag int, value string) attributes {
	return attributes{{Type: oid, Value: asn1.RawValue{Tag: tag, Bytes: []byte(value)}}}
}

func at(number, tag int, value string) attributes {
	return attribute(asn1.ObjectIdentifier{2, 5, 4, number}, tag, value)
}

func userOf(t *testing.T, subject pkix.RDNSequence) User {
	t.Helper()
	der, err := asn1.Marshal(subject)
	if err != nil {
		t.Fatal(err)
	}
	return DistinguishedName(&x509.Certificate{RawSubject: der}, 0)
}

const utf8, printable, ia5, universal = asn1.TagUTF8String, asn1.TagPrintableString, asn1.TagIA5String, 28

var (
	email  = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}
	domain = asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 25}
	uid    = asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 1}
)

// Users are stored under these names, so neither spelling may change. Each Former is that of Warren 0.5.0.
func TestBothSpellingsOfASubject(t *testing.T) {
	for _, c := range []struct {
		subject pkix.RDNSequence
		want    User
	}{
		{pkix.RDNSequence{attribute(domain, ia5, "com"), attribute(uid, utf8, "ann")},
			User{"UID=ann,DC=com", "0.9.2342.19200300.100.1.1=#1303616e6e,0.9.2342.19200300.100.1.25=#1303636f6d"}},
		{pkix.RDNSequence{at(3, utf8, "h1"), attribute(email, ia5, "a@b")},
			User{"EMAILADDRESS=a@b,CN=h1", "1.2.840.113549.1.9.1=#0c03614062,CN=h1"}},
		{pkix.RDNSequence{at(4, printable, "a*"), at(42, utf8, "'(+,-./:=?) "), at(12, utf8, "")},
			User{`TITLE=,GIVENNAME='(\+\,-./:=?)\ ,SN=a*`, "2.5.4.12=#1300,2.5.4.42=#130c27282b2c2d2e2f3a3d3f2920,2.5.4.4=#0c02612a"}},
		{pkix.RDNSequence{at(6, printable, "CH"), at(8, utf8, "a"), at(7, utf8, "b"), at(9, utf8, "c"), at(17, utf8, "1"), at(5, utf8, "2")},
			User{"SERIALNUMBER=2,2.5.4.17=1,2.5.4.9=c,L=b,ST=a,C=CH", "SERIALNUMBER=2,POSTALCODE=1,STREET=c,L=b,ST=a,C=CH"}},
		{pkix.RDNSequence{at(10, utf8, `#"B" <c>+;\# `), at(3, utf8, " Zoë~\t")},
			User{`CN=\ Zo\C3\AB\7E\09,O=\#\"B\" \<c\>\+\;\\#\ `, "CN=\\ Zoë~\t" + `,O=\#\"B\" \<c\>\+\;\\#\ `}},
		{pkix.RDNSequence{at(4, asn1.TagT61String, "M\xfc"), at(3, asn1.TagBMPString, "\x00a\x20\xac")},
			User{`CN=a\E2\82\AC,SN=M\C3\BC`, "CN=a€,2.5.4.4=#0c034dc3bc"}},
		{pkix.RDNSequence{at(3, utf8, "Users"), slices.Concat(at(3, utf8, "a"), at(11, utf8, "b"))},
			User{"CN=a+OU=b,CN=Users", "CN=a+OU=b,CN=Users"}},
	} {
		if got := userOf(t, c.subject); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestDifferentSubjectsShareNoName(t *testing.T) {
	subjects := []pkix.RDNSequence{
		{at(3, utf8, "5")}, {at(3, asn1.TagInteger, "\x05")}, {at(3, utf8, "#020105")},
		{at(3, universal, "\x00\x00\x00a")}, {at(3, universal, "\x00\x00\x00b")}, {at(3, utf8, "<nil>")},
		{at(3, utf8, "ë")}, {at(3, utf8, `\C3\AB`)},
		{at(97, utf8, "a")}, {at(97, utf8, "#130161")}, {at(97, asn1.TagOctetString, "a")},
		{at(3, utf8, "a,O=b")}, {at(10, utf8, "b"), at(3, utf8, "a")}, {at(3, utf8, "a"), at(10, utf8, "b")},
		{at(3, utf8, "a+O=b")}, {slices.Concat(at(3, utf8, "a"), at(10, utf8, "b"))},
		{at(10, utf8, "b"), at(3, utf8, `a\`)},
	}
	owners := map[string]int{}
	for i, subject := range subjects {
		user := userOf(t, subject)
		if user == (User{}) {
			t.Errorf("subject %d has no name", i)
		}
		for _, name := range []string{user.Name, user.Former} {
			if other, taken := owners[name]; taken && other != i && name != "" {
				t.Errorf("the subjects %d and %d are both %q", other, i, name)
			}
			owners[name] = i
		}
	}
}
