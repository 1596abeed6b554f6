package link

import (
	"github.com/warrenmq/warren/broker/internal/internode/link/stream"
	"github.com/warrenmq/warren/broker/internal/limit/bodypool"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

// NewHolderStream returns the holder's end of a stream, and the Leader at its other end. The
// leader's messages go to h.
func NewHolderStream(id stream.ID, h Holder) (*stream.Stream, Leader) {
	s := stream.New(id, &holderDecoder{holder: h})
	return s, remoteLeader{s}
}

// remoteLeader encodes a holder's messages.
type remoteLeader struct{ stream *stream.Stream }

func (l remoteLeader) Publish(lane uint64, p *Publishes) {
	last := len(p.List) - 1
	if c := p.List[last].Append; c != nil {
		l.stream.Send(lane, func(b []byte) []byte { return appendAppends(b, p) }, c.Entries)
		return
	}
	l.stream.Send(lane, func(b []byte) []byte {
		b = appendUints(append(b, typePublish), p.First, uint64(p.Channel))
		for i := range p.List {
			m := &p.List[i]
			b = appendUints(b, m.Upload, m.Offset, m.Total)
			b = appendBytes(appendBytes(appendBytes(b, m.Exchange), m.RoutingKey), m.Properties)
			if b = appendUints(b, uint64(len(m.Body))); i < last {
				b = append(b, m.Body...)
			}
		}
		return b
	}, p.List[last].Body)
}

func (l remoteLeader) Settle(lane uint64, s *Settlement) {
	l.stream.Send(lane, func(b []byte) []byte {
		b = appendUints(append(b, typeSettle), s.Op, uint64(s.Channel), uint64(s.Kind), bit(s.Auto))
		for _, r := range s.Tags {
			b = appendUints(b, r.From, r.To-r.From)
		}
		return b
	}, nil)
}

func (l remoteLeader) Credit(lane uint64, bytes int) {
	l.stream.Send(lane, func(b []byte) []byte { return appendUints(append(b, typeCredit), uint64(bytes)) }, nil)
}

func (l remoteLeader) Report(r *Report)                { sendMap(l.stream, 0, typeReport, r) }
func (l remoteLeader) Request(lane uint64, r *Request) { sendMap(l.stream, lane, typeRequest, r) }

func (l remoteLeader) Notify(lane uint64, n *Notice) {
	if m := n.Limit; n.Kind == SetLimit && m != nil {
		l.stream.Send(lane, func(b []byte) []byte {
			b = appendUints(append(b, typeLimit), uint64(n.Channel), m.Consumer, m.Total, m.Token)
			return appendBytes(appendUints(b, bit(m.Drain), bit(m.Confirm)), m.Tag)
		}, nil)
		return
	}
	c := n.Counts
	// typeCount has no Protocol, Discards or Waits.
	if n.Kind != Count || c == nil || lane == 0 || n.Discards != nil || n.Waits != nil {
		sendMap(l.stream, lane, typeNotice, n)
		return
	}
	l.stream.Send(lane, func(b []byte) []byte {
		b = appendUints(append(b, typeCount), n.Op, uint64(n.Channel), n.Number, bit(c.Socket != nil))
		b = appendInts(b, c.Published, c.WithConfirms, c.Confirmed, c.Refused, c.Returned, c.Dropped,
			c.Uncommitted, c.Unfinished)
		if s := c.Socket; s != nil {
			b = appendInts(b, s.Reads, s.Received, s.Writes, s.Sent, s.Pending)
		}
		return b
	}, nil)
}

// holderDecoder decodes the leader's messages.
type holderDecoder struct {
	holder  Holder
	names   names
	message fsm.Message
}

// Drained does nothing, because the sessions bound what a holder sends.
func (d *holderDecoder) Drained() {}

func (d *holderDecoder) Receive(lane uint64, message []byte) error {
	if len(message) == 0 {
		return errMalformed
	}
	r := reader{b: message[1:]}
	switch message[0] {
	case typeResult:
		op := r.uint()
		o := Outcome{Code: fsm.Code(r.uint()), Routed: uint32(r.uint()), Message: string(r.bytes())}
		if r.finish() == nil {
			d.holder.Result(lane, op, o)
		}
	case typeApplied:
		if op := r.uint(); r.finish() == nil {
			d.holder.Applied(lane, op)
		}
	case typeDeliver:
		if delivery := d.delivery(&r); r.finish() == nil {
			d.holder.Deliver(lane, delivery)
			// Only a direct reply or a body above connio.LargeBody may have been retained.
			if len(message) > stream.LargeMessage && delivery.Tag != 0 && len(d.message.Body) <= connio.LargeBody {
				bodypool.Put(message)
			}
		}
		d.message = fsm.Message{}
	case typeAnswer:
		return receiveMap(lane, r.b, d.holder.Answer)
	case typeEvent:
		return receiveMap(lane, r.b, d.holder.Event)
	default:
		return errMalformed
	}
	return r.finish()
}

func (d *holderDecoder) delivery(r *reader) Delivery {
	delivery := Delivery{Channel: uint32(r.uint()), Quorum: r.uint() != 0, Tag: r.uint(), Queue: r.uint(),
		Consumer: r.uint(), Op: r.uint(), Ready: r.uint(), Origin: fsm.Session{Term: r.uint(), Number: r.uint()},
		Message: &d.message}
	sequence, count, flags := r.uint(), r.uint(), r.uint()
	if flags&2 != 0 {
		delivery.Lifetime = int64(r.uint())
	}
	var uncounted uint32
	if flags&4 != 0 {
		uncounted = uint32(r.uint())
	}
	var otherLast uint64
	var id [2]uint64
	if flags&8 != 0 {
		otherLast, id = r.uint(), [2]uint64{r.uint(), r.uint()}
	}
	d.message = fsm.Message{Sequence: sequence, DeliveryCount: uint32(count), Uncounted: uncounted, Redelivered: flags&1 != 0,
		Exchange: d.names.String(r.bytes()), RoutingKey: d.names.String(r.bytes()),
		Properties: r.bytes(), Body: r.bytes(), OtherLast: otherLast, ID: id}
	return delivery
}
