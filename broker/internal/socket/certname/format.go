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

// attributeSET is a relative distinguished name. encoding/asn1 needs the suffix.
type attributeSET []struct {
	Type  asn1.ObjectIdentifier
	Value string
}

// Format returns a DER-encoded name as text, or "" if it is malformed.
func Format(der []byte) string {
	var name []attributeSET
	if _, err := asn1.Unmarshal(der, &name); err != nil {
		return ""
	}
	var parts []string
	for _, set := range slices.Backward(name) {
		var attributes []string
		for _, a := range set {
			number := a.Type.String()
			attributes = append(attributes, cmp.Or(attributeNames[number], number)+"="+escape(a.Value))
		}
		parts = append(parts, strings.Join(attributes, "+"))
	}
	return strings.Join(parts, ",")
}

// escape follows RFC 4514, and also writes control characters, the tilde and each byte outside ASCII
// in hexadecimal.
func escape(value string) string {
	var text []byte
	for i, c := range []byte(value) {
		switch {
		case c < ' ' || c >= '~':
			text = fmt.Appendf(text, `\%02X`, c)
		case strings.IndexByte(`"+,;<>\`, c) >= 0, c == '#' && i == 0, c == ' ' && (i == 0 || i == len(value)-1):
			text = append(text, '\\', c)
		default:
			text = append(text, c)
		}
	}
	return string(text)
}
