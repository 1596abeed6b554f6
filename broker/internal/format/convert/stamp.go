package convert

import (
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// The time of a message's arrival, as it is stored and as AMQP 1.0 clients see it.
const (
	arrivalHeader     = "timestamp_in_ms"
	arrivalAnnotation = "x-opt-rabbitmq-received-time"
)

// Stamp returns p with the time of arrival, or p itself if the result would exceed MaxProperties.
func Stamp(p amqp091.PropertyBytes, now time.Time, overwrite bool) []byte {
	stamped := p
	if overwrite || !p.Has(amqp091.PropertyTimestamp) {
		stamped = p.AppendWith(make([]byte, 0, len(p)+10), amqp091.PropertyTimestamp, be.AppendUint64(nil, uint64(now.Unix())))
	}
	if _, found := p.Headers().Lookup(arrivalHeader); overwrite || !found {
		field := be.AppendUint64(append(appendShort(make([]byte, 0, 32), arrivalHeader), 'l'), uint64(now.UnixMilli()))
		stamped = stamped.AppendWithField(make([]byte, 0, len(stamped)+4+len(field)), field)
	}
	if len(stamped) > MaxProperties {
		return p
	}
	return stamped
}
