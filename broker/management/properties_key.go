package management

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"net/url"
	"strings"

	"github.com/warrenmq/warren/broker/internal/format/termhash"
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

// splitPropertiesKey returns the routing key of a properties key, however that is escaped, and the
// hash of the arguments.
func splitPropertiesKey(name string) (key, hash string) {
	escaped, hash, _ := strings.Cut(name, "~")
	key, err := url.QueryUnescape(escaped)
	if err != nil {
		key = escaped
	}
	return key, hash
}

// isArgumentsHash reports whether the hash in a properties key stands for a binding's arguments.
func isArgumentsHash(hash string, arguments []byte) bool {
	return hash == argumentsHash(arguments) || len(arguments) > 0 && hash == longArgumentsHash(arguments)
}
