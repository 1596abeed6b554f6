package certname

import (
	"crypto/x509"
	"encoding/asn1"
	"net/url"
	"strings"
)

// User is the login name in a certificate. The zero value means that there is none.
type User struct {
	Name   string
	Former string // Warren's first spelling, under which a user may exist; may be ""
}

// Func returns the user in a certificate. index selects among alternative names of one type.
type Func func(c *x509.Certificate, index int) User

// CommonName returns the common names of the subject, joined with commas.
func CommonName(c *x509.Certificate, _ int) User {
	var names []string
	for _, a := range c.Subject.Names {
		if name, ok := a.Value.(string); ok && attributeNames[a.Type.String()] == "CN" {
			names = append(names, name)
		}
	}
	return User{strings.Join(names, ","), c.Subject.CommonName}
}

// DistinguishedName returns the whole subject.
func DistinguishedName(c *x509.Certificate, _ int) User {
	return User{Format(c.RawSubject), formatRFC2253(c.RawSubject)}
}

// The types of GeneralName in RFC 5280.
const (
	tagOtherName = 0
	tagEmail     = 1
	tagDNS       = 2
	tagURI       = 6
)

// DNS returns a DNS name.
func DNS(c *x509.Certificate, index int) User {
	return User{Name: string(alternative(c, tagDNS, index))}
}

// Email returns an email address.
func Email(c *x509.Certificate, index int) User {
	return User{Name: string(alternative(c, tagEmail, index))}
}

// URI returns a URI.
func URI(c *x509.Certificate, index int) User {
	u := User{Name: string(alternative(c, tagURI, index))}
	if parsed, err := url.Parse(u.Name); err == nil {
		u.Former = parsed.String()
	}
	return u
}

// OtherName returns an otherName whose value is text, such as a user principal name.
func OtherName(c *x509.Certificate, index int) (u User) {
	value, err := asn1.Unmarshal(alternative(c, tagOtherName, index), new(asn1.ObjectIdentifier))
	if err == nil {
		_, err = asn1.UnmarshalWithParams(value, &u.Name, "explicit,tag:0")
	}
	if err != nil {
		return User{}
	}
	return u
}

// alternative returns the contents of a subject alternative name, or nil.
func alternative(c *x509.Certificate, tag, index int) []byte {
	var names []asn1.RawValue
	for _, e := range c.Extensions {
		if e.Id.Equal(asn1.ObjectIdentifier{2, 5, 29, 17}) {
			_, _ = asn1.Unmarshal(e.Value, &names) // crypto/x509 has checked it
		}
	}
	for _, name := range names {
		// Only these forms are subject to the name constraints that crypto/x509 has checked.
		if name.Class != asn1.ClassContextSpecific || name.Tag != tag || name.IsCompound != (tag == tagOtherName) {
			continue
		}
		if index == 0 {
			return name.Bytes
		}
		index--
	}
	return nil
}
