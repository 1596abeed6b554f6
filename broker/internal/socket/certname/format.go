package certname

import (
	"cmp"
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"
)

// attributeNames are the attributes that RabbitMQ writes by name. It writes the others, including
// the street and the postal code, by number.
var attributeNames = map[string]string{
	"2.5.4.3": "CN", "2.5.4.4": "SN", "2.5.4.5": "SERIALNUMBER", "2.5.4.6": "C", "2.5.4.7": "L",
	"2.5.4.8": "ST", "2.5.4.10": "O", "2.5.4.11": "OU", "2.5.4.12": "TITLE", "2.5.4.42": "GIVENNAME",
	"2.5.4.43": "INITIALS", "2.5.4.44": "GENERATIONQUALIFIER", "2.5.4.65": "PSEUDONYM",
	"0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC", "1.2.840.113549.1.9.1": "EMAILADDRESS",
}

// rfc2253Names are the attributes that formatRFC2253 writes by name.
var rfc2253Names = map[string]string{
	"2.5.4.3": "CN", "2.5.4.5": "SERIALNUMBER", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST",
	"2.5.4.9": "STREET", "2.5.4.10": "O", "2.5.4.11": "OU", "2.5.4.17": "POSTALCODE",
}

// attributeSET is a relative distinguished name. encoding/asn1 needs the suffix.
type attributeSET []struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// Format returns a DER-encoded name as RabbitMQ spells it, or "" if it is malformed or has a value that
// is not text. It also writes control characters, the tilde and each byte outside ASCII in hexadecimal.
func Format(der []byte) string {
	return join(der, func(number string, value []byte) (string, bool) {
		text, isText := decode(value)
		escaped := escape(text, func(c byte) bool { return c < ' ' || c >= '~' })
		return cmp.Or(attributeNames[number], number) + "=" + escaped, isText
	})
}

// formatRFC2253 returns a DER-encoded name in the form of RFC 2253, or "" if it is malformed. Users are
// stored under this spelling, so it cannot come from crypto/x509/pkix, which changes between Go versions.
func formatRFC2253(der []byte) string {
	return join(der, func(number string, value []byte) (string, bool) {
		text, isText := decode(value)
		name, named := rfc2253Names[number]
		switch {
		case isText && named:
			return name + "=" + escape(text, func(byte) bool { return false }), true
		case isText:
			value = encode(text)
		}
		return fmt.Sprintf("%s=#%x", cmp.Or(name, number), value), true
	})
}

// join lists the attributes of a name, starting with the last one. spell receives each attribute's
// number and DER-encoded value. The result is "" if the name is malformed, or if spell fails.
func join(der []byte, spell func(number string, value []byte) (string, bool)) string {
	var name []attributeSET
	if _, err := asn1.Unmarshal(der, &name); err != nil {
		return ""
	}
	var parts []string
	for _, set := range slices.Backward(name) {
		var attributes []string
		for _, a := range set {
			text, ok := spell(a.Type.String(), a.Value.FullBytes)
			if !ok {
				return ""
			}
			attributes = append(attributes, text)
		}
		parts = append(parts, strings.Join(attributes, "+"))
	}
	return strings.Join(parts, ",")
}

func decode(der []byte) (text string, isText bool) {
	_, err := asn1.Unmarshal(der, &text)
	return text, err == nil
}

// encode returns text as a PrintableString if possible, and otherwise as a UTF8String, whichever type it
// had in the certificate.
func encode(text string) []byte {
	const printable = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789 '()+,-./:=?"
	value := asn1.RawValue{Tag: asn1.TagUTF8String, Bytes: []byte(text)}
	if strings.Trim(text, printable) == "" {
		value.Tag = asn1.TagPrintableString
	}
	der, _ := asn1.Marshal(value) // never fails for a RawValue
	return der
}

// escape follows RFC 4514, and writes the bytes that inHex selects in hexadecimal.
func escape(value string, inHex func(byte) bool) string {
	var text []byte
	for i, c := range []byte(value) {
		switch {
		case inHex(c):
			text = fmt.Appendf(text, `\%02X`, c)
		case strings.IndexByte(`"+,;<>\`, c) >= 0, c == '#' && i == 0, c == ' ' && (i == 0 || i == len(value)-1):
			text = append(text, '\\', c)
		default:
			text = append(text, c)
		}
	}
	return string(text)
}
