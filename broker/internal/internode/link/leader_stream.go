package link

import (
	"github.com/warrenmq/warren/broker/internal/internode/link/stream"
	"github.com/warrenmq/warren/broker/internal/limit/bodypool"
	"github.com/warrenmq/warren/fsm"
)

// NewLeaderStream returns the leader's end of a stream, and the Holder at its other end. The
// holder's messages go to l. drained is called when the stream becomes writable again.
func NewLeaderStream(id stream.ID, l Leader, drained func()) (*stream.Stream, Holder) {
	s := stream.New(id, &leaderDecoder{leader: l, drained: drained})
	return s, remoteHolder{s}
}

// remoteHolder encodes the leader's messages.
type remoteHolder struct{ stream *stream.Stream }

func (h remoteHolder) Result(lane, op uint64, o Outcome) {
	h.stream.Send(lane, func(b []byte) []byte {
		return appendBytes(appendUints(append(b, typeResult), op, uint64(o.Code), uint64(o.Routed)), o.Message)
	}, nil)
}

func (h remoteHolder) Applied(lane, op uint64) {
	h.stream.Send(lane, func(b []byte) []byte { return appendUints(append(b, typeApplied), op) }, nil)
}

func (h remoteHolder) Deliver(lane uint64, d Delivery) {
	m := d.Message
	h.stream.Send(lane, func(b []byte) []byte {
		b = appendUints(append(b, typeDeliver), uint64(d.Channel), bit(d.Quorum), d.Tag, d.Queue, d.Consumer,
			d.Op, d.Ready, d.Origin.Term, d.Origin.Number, m.Sequence, uint64(m.DeliveryCount),
			bit(m.Redelivered)|bit(d.Lifetime != 0)<<1|bit(m.Uncounted != 0)<<2|bit(m.OtherLast != 0)<<3)
		if d.Lifetime != 0 {
			b = appendUints(b, uint64(d.Lifetime))
		}
		if m.Uncounted != 0 { // only from fsm.LevelRequeue
			b = appendUints(b, uint64(m.Uncounted))
		}
		if m.OtherLast != 0 { // only from fsm.LevelMQTTQueues
			b = appendUints(b, m.OtherLast, m.ID[0], m.ID[1])
		}
		b = appendBytes(appendBytes(appendBytes(b, m.Exchange), m.RoutingKey), m.Properties)
		return appendUints(b, uint64(len(m.Body)))
	}, m.Body)
}

func (h remoteHolder) Answer(lane uint64, a *Answer) { sendMap(h.stream, lane, typeAnswer, a) }
func (h remoteHolder) Event(lane uint64, e *Event)   { sendMap(h.stream, lane, typeEvent, e) }

// leaderDecoder decodes a holder's messages.
type leaderDecoder struct {
	leader  Leader
	drained func()

	names      names
	publishes  Publishes
	settlement Settlement
	notice     Notice
	limit      Limit
}

func (d *leaderDecoder) Drained() { d.drained() }

func (d *leaderDecoder) Receive(lane uint64, message []byte) error {
	if len(message) == 0 {
		return errMalformed
	}
	switch b := message[1:]; message[0] {
	case typePublish, typeAppend:
		if len(message) <= stream.LargeMessage { // the messages outlive this call
			message = append(bodypool.Get(len(message)), message...)
		}
		return d.publish(lane, message)
	case typeSettle:
		return d.settle(lane, reader{b: b})
	case typeCredit:
		r := reader{b: b}
		credit := int(r.int()) // may be negative
		if err := r.finish(); err != nil {
			return err
		}
		d.leader.Credit(lane, credit)
		return nil
	case typeCount:
		return d.count(lane, reader{b: b})
	case typeLimit:
		return d.setLimit(lane, reader{b: b})
	case typeReport:
		return receiveMap(lane, b, func(_ uint64, r *Report) { d.leader.Report(r) })
	case typeRequest:
		return receiveMap(lane, b, d.leader.Request)
	case typeNotice:
		return receiveMap(lane, b, d.leader.Notify)
	}
	return errMalformed
}

func (d *leaderDecoder) publish(lane uint64, message []byte) error {
	p, r := &d.publishes, reader{b: message[1:]}
	if bodypool.Covers(len(message)) {
		p.buffer = message
		defer func() { p.buffer = nil }()
	}
	p.First, p.Channel, p.List = r.uint(), uint32(r.uint()), p.List[:0]
	for message[0] == typeAppend && len(r.b) > 0 {
		p.List = append(p.List, d.streamAppend(&r))
	}
	for len(r.b) > 0 {
		p.List = append(p.List, Publication{Upload: r.uint(), Offset: r.uint(), Total: r.uint(),
			Exchange: d.names.String(r.bytes()), RoutingKey: d.names.String(r.bytes()),
			Properties: r.bytes(), Body: r.bytes()})
	}
	defer clear(p.List)
	if err := r.finish(); err != nil {
		return err
	}
	d.leader.Publish(lane, p)
	return nil
}

func (d *leaderDecoder) settle(lane uint64, r reader) error {
	s := &d.settlement
	*s = Settlement{Op: r.uint(), Channel: uint32(r.uint()), Kind: fsm.SettleKind(r.uint()), Auto: r.uint() != 0,
		Tags: s.Tags[:0]}
	for len(r.b) > 0 {
		from := r.uint()
		s.Tags = append(s.Tags, fsm.Run{From: from, To: from + r.uint()})
	}
	if r.finish() != nil || s.Kind > fsm.Reject && !s.Kind.Requeues() {
		return errMalformed
	}
	d.leader.Settle(lane, s)
	return nil
}

func (d *leaderDecoder) setLimit(lane uint64, r reader) error {
	d.notice = Notice{Kind: SetLimit, Channel: uint32(r.uint()), Limit: &d.limit}
	d.limit = Limit{Consumer: r.uint(), Total: r.uint(), Token: r.uint(), Drain: r.uint() != 0,
		Confirm: r.uint() != 0, Tag: d.names.String(r.bytes())}
	if err := r.finish(); err != nil {
		return err
	}
	d.leader.Notify(lane, &d.notice)
	return nil
}

// count ignores the rest of the message, to which a later release may append counters.
func (d *leaderDecoder) count(lane uint64, r reader) error {
	n := &Notice{Kind: Count, Op: r.uint(), Channel: uint32(r.uint()), Number: r.uint()}
	hasSocket := r.uint() != 0
	n.Counts = &Counts{Published: r.int(), WithConfirms: r.int(), Confirmed: r.int(), Refused: r.int(),
		Returned: r.int(), Dropped: r.int(), Uncommitted: r.int(), Unfinished: r.int()}
	if hasSocket {
		n.Counts.Socket = &Socket{Reads: r.int(), Received: r.int(), Writes: r.int(), Sent: r.int(), Pending: r.int()}
	}
	if r.failed {
		return errMalformed
	}
	d.leader.Notify(lane, n)
	return nil
}
