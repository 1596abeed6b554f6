package shovel

import (
	"encoding/binary"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	forwardHeader   = "x-shovelled"
	timestampHeader = "x-shovelled-timestamp"
	maxHops         = 64 // entries of forwardHeader, which would otherwise grow in a cycle of shovels
)

// deliveryCountHeaders are added to a delivery by a quorum queue.
var deliveryCountHeaders = [...]string{"x-delivery-count", "x-acquired-count"}

// rewriter changes a delivery into the message to publish. It does not modify the delivery's bytes.
type rewriter struct {
	to  *spec.Destination
	hop func() amqp091.Map // describes the shovel in forwardHeader
	// moves is set if the source is a queue, whose messages have no other copy. From an exchange, the
	// shovel gets copies of publishes.
	moves bool
}

func (r *rewriter) apply(m *message) {
	to := r.to
	switch {
	case to.StreamCursor != "":
		m.properties = withoutHeader(m.properties, streamarg.OffsetName)
	case to.KeepRoute:
		m.properties = withoutDeliveryCounts(m.properties, m.redelivered)
	case to.Queue != "":
		m.exchange, m.routingKey = "", to.Queue
	}
	if to.StreamCursor == "" && !to.KeepRoute {
		m.properties = r.withoutInertHeaders(m.properties)
	}
	if to.Exchange != nil {
		m.exchange = *to.Exchange
	}
	if to.Key != nil {
		m.routingKey = *to.Key
	}
	for _, o := range to.Properties {
		m.properties = m.properties.AppendWith(nil, o.Property, o.Value)
	}
	if to.ForwardHeaders {
		m.properties = m.properties.AppendWithField(nil, forwardField(r.hop(), m.properties.Headers()))
	}
	if to.TimestampHeader {
		field, _ := amqp091.AppendField(nil, timestampHeader, time.Now().Unix()) // always encodes
		m.properties = m.properties.AppendWithField(nil, field)
	}
}

// withoutInertHeaders removes the headers that had no effect at the source, but for which a destination
// would discard or refuse the message.
func (r *rewriter) withoutInertHeaders(p amqp091.PropertyBytes) amqp091.PropertyBytes {
	if r.moves && convert.IsCancellation(p) {
		p = withoutHeader(p, "x-delay-cancel")
	}
	if convert.MalformedDelay(p) != "" {
		p = withoutHeader(p, "x-delay")
	}
	return p
}

// withoutDeliveryCounts removes the headers that a quorum queue adds to a delivery, which would
// make the first delivery from the destination look like a repeated one. On a first delivery, a
// count other than 0 is the publisher's and stays.
func withoutDeliveryCounts(p amqp091.PropertyBytes, redelivered bool) amqp091.PropertyBytes {
	for _, name := range deliveryCountHeaders {
		v, found := p.Headers().Lookup(name)
		if !found {
			continue
		}
		if n, isCount := v.Int(); isCount && (redelivered || n == 0) {
			p = withoutHeader(p, name)
		}
	}
	return p
}

// withoutHeader removes a header, and the headers property if no other one is left.
func withoutHeader(p amqp091.PropertyBytes, name string) amqp091.PropertyBytes {
	if p = p.AppendWithoutHeader(nil, name); len(p.Headers()) == 0 {
		return p.AppendWith(nil, amqp091.PropertyHeaders, nil)
	}
	return p
}

// forwardField returns forwardHeader with hop before the tables that the headers hold in it.
func forwardField(hop amqp091.Map, headers amqp091.Table) []byte {
	field, _ := amqp091.AppendField(nil, forwardHeader, []any{hop}) // strings always encode
	earlier, _ := headers.Lookup(forwardHeader)
	list, _ := earlier.Array()
	hops := 1
	for v := range list.All() {
		if table, ok := v.Table(); ok && hops < maxHops {
			field = append(binary.BigEndian.AppendUint32(append(field, v.Tag), uint32(len(table))), table...)
			hops++
		}
	}
	const lengthAt = 1 + len(forwardHeader) + 1 // after the name and the type tag
	binary.BigEndian.PutUint32(field[lengthAt:], uint32(len(field)-lengthAt-4))
	return field
}

// describeHop returns a shovel's entry in forwardHeader, with RabbitMQ's keys.
func describeHop(s Status, cluster string) amqp091.Map {
	hop := amqp091.Map{"shovelled-by": cluster, "shovel-type": "dynamic", "shovel-name": s.Name,
		"shovel-vhost": s.Vhost.Name, "src-uri": s.SourceURI, "dest-uri": s.DestinationURI}
	from, to := &s.Spec.Source, &s.Spec.Destination
	if from.Queue != "" {
		hop["src-queue"] = from.Queue
	} else {
		hop["src-exchange"], hop["src-exchange-key"] = from.Exchange, from.Key
	}
	if to.Queue != "" {
		hop["dest-queue"] = to.Queue
	}
	if to.Exchange != nil {
		hop["dest-exchange"] = *to.Exchange
	}
	if to.Key != nil {
		hop["dest-exchange-key"] = *to.Key
	}
	return hop
}
