package management

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"net/url"
	"strings"

	"github.com/warrenmq/warren/broker/internal/termhash"
	"github.com/warrenmq/warren/fsm"
)

// propertiesKey identifies a binding among those with the same source and destination. It consists
// of the escaped routing key and, if there are arguments, their hash. It equals RabbitMQ's, so that
// tools that have stored the key find the binding after a migration.
func propertiesKey(key string, arguments []byte) string {
	name := strings.ReplaceAll(url.QueryEscape(key), "~", "%7E")
	if name == "" || len(arguments) > 0 {
		return name + "~" + argumentsHash(arguments)
	}
	return name
}

// argumentsHash returns the part of a properties key that stands for the arguments.
func argumentsHash(arguments []byte) string {
	if len(arguments) == 0 {
		return ""
	}
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, termhash.Table(arguments)))
}

// longArgumentsHash is the hash that earlier releases showed, and that requests may still use.
func longArgumentsHash(arguments []byte) string {
	sum := sha256.Sum256(arguments)
	return hex.EncodeToString(sum[:5])
}

// hasPropertiesKey reports whether name is a properties key of b, however its routing key is
// escaped.
func hasPropertiesKey(b *fsm.BindingInfo, name string) bool {
	escaped, hash, _ := strings.Cut(name, "~")
	key, err := url.QueryUnescape(escaped)
	if err != nil {
		key = escaped
	}
	return key == b.Key &&
		(hash == argumentsHash(b.Arguments) || len(b.Arguments) > 0 && hash == longArgumentsHash(b.Arguments))
}
