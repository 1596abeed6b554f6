package shovel

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// digestBit is set in every digest, and in no queue number.
const digestBit = 1 << 63

func isDigest(origin uint64) bool { return origin&digestBit != 0 }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(sum uint32, b []byte) uint32 { return crc32.Update(sum, castagnoli, b) }

// digest summarizes a remote delivery. It is stored, so its definition must never change. It omits what
// a broker's upgrade may change: the order and types of headers, x- headers, and default properties.
func digest(m *message) uint64 {
	sum := checksum(m.checksum, []byte(m.routingKey))
	for _, p := range [...]amqp091.Property{amqp091.PropertyMessageID, amqp091.PropertyCorrelationID,
		amqp091.PropertyTimestamp} {
		value, _ := m.properties.Value(p)
		sum = checksum(sum, value)
	}
	for name, v := range m.properties.Headers().All() {
		value, ok := v.Text()
		if n, isInt := v.Int(); isInt {
			value, ok = binary.BigEndian.AppendUint64(nil, uint64(n)), true
		}
		if ok && !bytes.HasPrefix(name, []byte("x-")) {
			sum += checksum(checksum(0, name), value)
		}
	}
	return digestBit | uint64(sum)
}
