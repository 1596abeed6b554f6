package management

import (
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// isStream reports whether a queue is a stream, without asking the state machine.
func isStream(q *broker.QueueRow) bool { return queueType(q) == "stream" }

// queueArguments returns the arguments of a queue's declaration. Unless they give a type, the key
// "type" can select a stream. RabbitMQ ignores that key, but another type would delete the messages
// that the client expects to read again.
func (b body) queueArguments() ([]byte, error) {
	const name = "x-queue-type"
	arguments, err := b.arguments()
	kind, _ := b.keyword("type", "") // any other value is ignored
	if _, typed := amqp091.Table(arguments).Lookup(name); err != nil || typed || kind != "stream" {
		return arguments, err
	}
	return amqp091.AppendField(arguments, name, kind)
}

// streamObject returns the field "stream" of a queue, or nil unless the queue is a stream.
func (c *call) streamObject(q *broker.QueueRow) object {
	if !isStream(q) {
		return nil
	}
	s, ok := c.inspection.Stream(q)
	if !ok {
		return nil
	}
	return object{"first_offset": s.FirstOffset, "next_offset": s.NextOffset,
		"first_timestamp": millisOrNull(s.First), "last_timestamp": millisOrNull(s.Last),
		"stored_bytes": s.StoredBytes, "max_age_ms": limitOrNull(s.MaxAge.Milliseconds()),
		"max_bytes": limitOrNull(s.MaxBytes), "cursors": s.Cursors, "max_cursor_lag": s.MaxCursorLag, "missed": s.Missed}
}

// addStream sets the field "stream" in the object of a queue that is a stream.
func (c *call) addStream(o object, q *broker.QueueRow) {
	if stream := c.streamObject(q); stream != nil {
		o["stream"] = stream
	}
}

// progressObject returns the field "stream" of a stream's consumer.
func progressObject(p *broker.StreamProgress) object {
	return object{"offset": p.Offset, "lag": p.Lag, "missed": p.Missed, "cursor": orNull(p.Cursor)}
}

// millisOrNull returns a time in Unix ms, or nil for the zero Time.
func millisOrNull(t time.Time) any {
	if t.IsZero() {
		return nil
	}
	return t.UnixMilli()
}

// limitOrNull returns a limit, or nil if it is negative.
func limitOrNull(limit int64) any {
	if limit < 0 {
		return nil
	}
	return limit
}
