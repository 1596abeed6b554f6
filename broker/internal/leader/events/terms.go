package events

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// RabbitMQ sends argument tables and addresses as printed Erlang terms, which consumers parse.

const (
	maxTermBytes  = 1024    // one field of a table, or one name that a client chose
	maxTermsBytes = 8 << 10 // all fields of a table
	ellipsis      = "..."
)

// typeNames holds RabbitMQ's names of field types, by wire tag.
var typeNames = map[byte]string{'t': "bool", 'b': "byte", 'B': "unsignedbyte", 's': "short",
	'u': "unsignedshort", 'I': "signedint", 'i': "unsignedint", 'l': "long", 'L': "long", 'f': "float",
	'd': "double", 'D': "decimal", 'S': "longstr", 'x': "binary", 'T': "timestamp", 'V': "void",
	'F': "table", 'A': "array"}

// terms returns a field array with one string for each field of a table, such as
// {<<"x-max-length">>,signedint,5}. An ellipsis replaces what exceeds the size limits.
func terms(table amqp091.Table) []any {
	list, bytes := []any{}, 0
	for name, v := range table.All() {
		if bytes > maxTermsBytes {
			return append(list, ellipsis)
		}
		term := clip(string(appendField(nil, name, v)))
		list, bytes = append(list, term), bytes+len(term)
	}
	return list
}

func appendField(b, name []byte, v amqp091.Value) []byte {
	b = append(appendBinary(append(b, '{'), name), ',')
	return append(appendTyped(b, v), '}')
}

// appendTyped appends the type and the value of v. It omits the elements beyond maxTermBytes.
func appendTyped(b []byte, v amqp091.Value) []byte {
	b = append(append(b, typeNames[v.Tag]...), ',')
	if n, ok := v.Int(); ok {
		return strconv.AppendInt(b, n, 10)
	}
	if f, ok := v.Float(); ok {
		return strconv.AppendFloat(b, f, 'g', -1, 64)
	}
	if t, ok := v.Time(); ok {
		return strconv.AppendInt(b, t.Unix(), 10)
	}
	switch v.Tag {
	case 't':
		return strconv.AppendBool(b, v.Raw[0] != 0)
	case 'V':
		return append(b, "undefined"...)
	case 'F':
		b = append(b, '[')
		for name, field := range amqp091.Table(v.Raw).All() {
			if b = append(appendField(b, name, field), ','); len(b) > maxTermBytes {
				break
			}
		}
		return closeList(b)
	case 'A':
		b = append(b, '[')
		for element := range amqp091.Array(v.Raw).All() {
			if b = append(appendTyped(append(b, '{'), element), "},"...); len(b) > maxTermBytes {
				break
			}
		}
		return closeList(b)
	}
	return appendBinary(b, v.Raw)
}

func closeList(b []byte) []byte {
	if b[len(b)-1] == ',' {
		b = b[:len(b)-1]
	}
	return append(b, ']')
}

func appendBinary(b, text []byte) []byte {
	b = strconv.AppendQuote(append(b, "<<"...), string(text[:min(len(text), maxTermBytes)]))
	return append(b, ">>"...)
}

// clip shortens s to about maxTermBytes, without splitting a character.
func clip(s string) string {
	if len(s) <= maxTermBytes {
		return s
	}
	return strings.ToValidUTF8(s[:maxTermBytes], "") + ellipsis
}

// splitAddress returns the host of HOST:PORT as a tuple such as {127,0,0,1}, and the port. Any other
// text is returned as the host.
func splitAddress(address string) (host string, port int64) {
	a, err := netip.ParseAddrPort(address)
	if err != nil {
		return address, 0
	}
	ip := a.Addr().Unmap()
	if ip.Is4() {
		return "{" + strings.ReplaceAll(ip.String(), ".", ",") + "}", int64(a.Port())
	}
	var groups []string
	for b := ip.AsSlice(); len(b) > 0; b = b[2:] {
		groups = append(groups, strconv.Itoa(int(b[0])<<8|int(b[1])))
	}
	return fmt.Sprintf("{%s}", strings.Join(groups, ",")), int64(a.Port())
}
