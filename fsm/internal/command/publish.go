package command

import "github.com/warrenmq/warren/fsm/internal/base/wire"

// Publish routes one message by RoutingKey and by the keys in its CC and BCC headers. Properties
// holds the encoded AMQP 0-9-1 properties, starting with the flags word, and must pass
// CheckProperties. The body is Body or, if Upload is not zero, the parts previously sent under that
// upload number. If Producer is set, the publish takes effect at most once per Sequence (rule 5).
//
// Result.Routed is the number of queues reached. An unroutable message is dropped with code OK and
// Routed 0; the broker is responsible for returning mandatory messages. A message that an exchange delays
// is stored with Routed 1 and routed later by a Release. From feature level 29, Result.Messages is 1 if a
// message reaches no queue because an x-message-deduplication exchange has seen it.
//
// From feature level 24, deliver-at-header delays a message too, and x-delay-id replaces a delayed
// one. A publish with x-delay-cancel is not stored, and Routed counts the messages that it removed.
// From level 28, each queue with deliver-at-header keeps its own copy, which Routed counts.
type Publish struct {
	Vhost      uint64
	Exchange   string
	RoutingKey string
	Properties []byte
	Body       []byte
	Upload     uint64
	Session    Session // the session that owns Upload
	Producer   []byte  // at most MaxProducerBytes
	Sequence   uint64
}

func (Publish) opcode() Opcode { return OpPublish }

func (c Publish) appendTo(b []byte) []byte { return c.encode(b) }

// encode appends p to b. It omits the upload and producer fields if p uses neither.
func (p *Publish) encode(b []byte) []byte {
	long := p.Upload != 0 || len(p.Producer) > 0
	if long {
		b = wire.AppendArray(b, 10)
	} else {
		b = wire.AppendArray(b, 5)
	}
	b = wire.AppendString(wire.AppendString(wire.AppendUint(b, p.Vhost), p.Exchange), p.RoutingKey)
	b = wire.AppendUint(wire.AppendUint(b, uint64(len(p.Properties))), uint64(len(p.Body)))
	if long {
		b = appendSession(wire.AppendUint(b, p.Upload), p.Session)
		b = wire.AppendUint(wire.AppendBin(b, p.Producer), p.Sequence)
	}
	return append(append(b, p.Properties...), p.Body...)
}

// EncodedSize returns the number of bytes that AppendPublish adds to an entry for p.
func (p *Publish) EncodedSize() int {
	n := 2 + wire.UintSize(p.Vhost) + wire.StringSize(len(p.Exchange)) + wire.StringSize(len(p.RoutingKey))
	n += wire.UintSize(uint64(len(p.Properties))) + wire.UintSize(uint64(len(p.Body))) + len(p.Properties) + len(p.Body)
	if p.Upload != 0 || len(p.Producer) > 0 {
		n += wire.UintSize(p.Upload) + wire.UintSize(p.Session.Term) + wire.UintSize(p.Session.Number) + wire.BinSize(len(p.Producer)) + wire.UintSize(p.Sequence)
	}
	return n
}

func decodePublish(d *Decoder) Command {
	p := new(Publish)
	d.Publish(p)
	return p
}

// Publish decodes a Publish into p.
func (d *Decoder) Publish(p *Publish) {
	n := d.Array()
	if n != 5 && n != 10 {
		d.Fail()
	}
	*p = Publish{Vhost: d.Uint(), Exchange: d.Str(), RoutingKey: d.Str()}
	properties, body := d.Uint(), d.Uint()
	if n == 10 {
		p.Upload, p.Session, p.Producer, p.Sequence = d.Uint(), d.session(), d.Bin(), d.Uint()
		if p.Upload == 0 && len(p.Producer) == 0 { // without an upload or a producer, the encoder writes only 5 fields
			d.Fail()
		}
	}
	p.Properties, p.Body = d.Take(properties), d.Take(body)
}

// BodyPart carries part of a body larger than 1 MiB (rule 7). The parts of an upload must arrive in
// order of Offset.
type BodyPart struct {
	Session Session
	Upload  uint64
	Offset  uint64
	Total   uint64
	Bytes   []byte
}

func (BodyPart) opcode() Opcode { return OpBodyPart }

func (c BodyPart) appendTo(b []byte) []byte {
	b = wire.AppendUint(appendSession(wire.AppendArray(b, 6), c.Session), c.Upload)
	return wire.AppendBin(wire.AppendUint(wire.AppendUint(b, c.Offset), c.Total), c.Bytes)
}

func decodeBodyPart(d *Decoder) Command {
	d.ExpectArray(6)
	return &BodyPart{Session: d.session(), Upload: d.Uint(), Offset: d.Uint(), Total: d.Uint(), Bytes: d.Bin()}
}

// DropUpload discards the parts of an upload.
type DropUpload struct {
	Session Session
	Upload  uint64
}

func (DropUpload) opcode() Opcode { return OpDropUpload }

func (c DropUpload) appendTo(b []byte) []byte {
	return wire.AppendUint(appendSession(wire.AppendArray(b, 3), c.Session), c.Upload)
}

func decodeDropUpload(d *Decoder) Command {
	d.ExpectArray(3)
	return &DropUpload{Session: d.session(), Upload: d.Uint()}
}

// Transaction applies publishes and settles atomically. If any publish would be refused, nothing
// takes effect and the result is that refusal. Otherwise Result.Parts holds the result of each
// operation, in order.
type Transaction struct {
	Operations []Command // *Publish, *Settle or *AdvanceCursor; at most MaxTransactionOperations
}

func (Transaction) opcode() Opcode { return OpTransaction }

func (c Transaction) appendTo(b []byte) []byte {
	b = wire.AppendUint(wire.AppendArray(b, 1), uint64(len(c.Operations)))
	for _, o := range c.Operations {
		b = Append(b, o)
	}
	return b
}

func decodeTransaction(d *Decoder) Command {
	d.ExpectArray(1)
	n := d.Uint()
	if n > MaxTransactionOperations || n*2 > uint64(d.Len()) {
		d.Fail()
		return nil
	}
	t := &Transaction{}
	for ; n > 0 && !d.Failed(); n-- {
		switch Opcode(d.Byte()) {
		case OpPublish:
			t.Operations = append(t.Operations, decodePublish(d))
		case OpSettle:
			t.Operations = append(t.Operations, decodeSettle(d))
		case OpAdvanceCursor:
			t.Operations = append(t.Operations, decodeAdvanceCursor(d))
		default:
			d.Fail()
		}
	}
	return t
}

// PublishEvent publishes a message without a body to the event exchange. It fails with NotFound if
// that exchange does not exist. It needs feature level 3.
type PublishEvent struct {
	RoutingKey string
	Properties []byte
}

func (PublishEvent) opcode() Opcode { return OpPublishEvent }

func (c PublishEvent) appendTo(b []byte) []byte {
	return wire.AppendBin(wire.AppendString(wire.AppendArray(b, 2), c.RoutingKey), c.Properties)
}

func decodePublishEvent(d *Decoder) Command {
	d.ExpectArray(2)
	return &PublishEvent{RoutingKey: d.Str(), Properties: d.Bin()}
}
