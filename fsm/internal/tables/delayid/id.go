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
	// ReleasedHeader marks an ID as copied from a message that was due. Its text is unique to that message.
	ReleasedHeader = "x-delay-released"
)

// ID identifies a message among those of one Scope.
type ID [16]byte

// Origin is the hash of the ReleasedHeader with which a message was published, or 0 without one.
type Origin uint64

// OriginOf returns the Origin of a publish.
func OriginOf(properties []byte) Origin {
	_, value, _ := table.Header(properties, ReleasedHeader)
	if len(value) == 0 {
		return 0
	}
	sum := sha256.Sum256(value)
	return Origin(binary.BigEndian.Uint64(sum[:]) | 1)
}

// MarkReleased returns the properties with a new ReleasedHeader if they have an ID. message is the
// due message's ID in the cluster.
func MarkReleased(properties []byte, message [2]uint64) []byte {
	if _, value, _ := table.Header(properties, Header); len(value) == 0 {
		return properties
	}
	var headers []byte
	for _, f := range table.Headers(properties, nil) {
		if f.Name != ReleasedHeader {
			headers = f.Append(headers)
		}
	}
	text := strconv.FormatUint(message[0], 10) + "-" + strconv.FormatUint(message[1], 10)
	return table.WithHeaders(properties, table.AppendText(headers, ReleasedHeader, text))
}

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
