package delayid

import (
	"crypto/sha256"
	"encoding/binary"
	"strconv"

	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// The headers by which a publish names a delayed message.
const (
	Header       = "x-delay-id"
	CancelHeader = "x-delay-cancel"
)

// ID identifies a message among those that one exchange delays.
type ID [16]byte

// Cancels reports whether a publish with these properties is a cancellation.
func Cancels(properties []byte) bool {
	tag, _, ok := table.Header(properties, CancelHeader)
	return ok && tag != 'V'
}

// Of returns the ID that a header of a publish names. ok is false if the header is missing, void or
// empty. An integer equals its decimal text, because some protocols have only text headers.
//
// Besides the routing key, the ID covers everything else that a publisher needs a permission for:
// the keys in CC and BCC, and the user_id property. A user can therefore name only a message that
// the user could have published.
func Of(header, routingKey string, properties []byte) (id ID, ok bool) {
	tag, value, ok := table.Header(properties, header)
	if n, isInteger := (&table.Field{Tag: tag, Value: value}).Integer(); isInteger {
		value = strconv.AppendInt(nil, n, 10)
	}
	if !ok || len(value) == 0 {
		return id, false
	}
	b := appendPart(appendPart(appendPart(make([]byte, 0, 256), value), table.UserID(properties)), routingKey)
	if table.MayHaveCC(properties) {
		for _, key := range table.AppendCC(nil, properties) {
			b = appendPart(b, key)
		}
	}
	sum := sha256.Sum256(b)
	return ID(sum[:]), true
}

func appendPart[T string | []byte](b []byte, part T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(part))), part...)
}
