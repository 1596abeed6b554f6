package amqp10

import (
	"bytes"
	"errors"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp10"
)

// serialMask keeps a link's serial between the delivery ID and the flags of a publish's token.
const serialMask = 1<<29 - 1

// cancellation is the flag in the token of a publish with x-delay-cancel.
const cancellation = 1 << 61

var (
	nullBody  = amqp10.TypeAMQPValue.Describe(nil)
	accepted  = amqp10.TypeAccepted.Of()
	released  = amqp10.TypeReleased.Of()
	queueFull = rejected(errFull)
	errFull   = amqp10.Errorf(amqp10.ResourceLimitExceeded, "a queue or the vhost has reached its limit of messages or bytes")
)

func rejected(err error) amqp10.Value { return amqp10.TypeRejected.Of(encodeError(err)) }

// receive takes ownership of a complete message. A returned error closes the connection.
func (l *inbound) receive(r receipt, encoded []byte) error {
	// RabbitMQ's Python client puts a null body before the properties.
	if l.kind == managementTarget && bytes.HasPrefix(encoded, nullBody) {
		encoded = append(encoded[len(nullBody):], nullBody...)
	}
	m, err := amqp10.ParseMessage(encoded)
	switch {
	case err != nil:
		return l.refuse(r, err)
	case l.kind == managementTarget:
		return l.manage(r, m, len(encoded))
	case l.kind == coordinatorTarget:
		return l.coordinate(r, &m)
	}
	var p frontend.Message
	if err := l.prepare(r, &p.Publication, &m); err != nil {
		return l.refuse(r, err)
	}
	if len(encoded) > 2*(len(p.Body)+len(p.Properties)) { // the dropped sections count against no budget
		p.Body = bytes.Clone(p.Body)
	}
	return l.publish(r, &p)
}

// publish passes on a prepared message. A returned error closes the connection.
func (l *inbound) publish(r receipt, p *frontend.Message) error {
	if r.tx != nil {
		return l.publishInTransaction(r, *p)
	}
	p.Token = uint64(l.serial)<<32 | uint64(r.id) | frontend.Returned
	if r.settled {
		p.Token ^= frontend.Returned | frontend.Unconfirmed
	}
	if convert.IsCancellation(p.Properties) {
		p.Token |= cancellation
	}
	if n := l.session.conn; n.broker.HasAlarm() {
		n.mu.Lock()
		l.session.setPaused(true)
		n.mu.Unlock()
	}
	return l.session.Publish(p)
}

// prepare converts and checks a message, because a refusal by the leader would end the session.
func (l *inbound) prepare(r receipt, p *broker.Publication, m *amqp10.Message) error {
	if err := r.tx.checkOpen(); err != nil {
		return err
	}
	a, err := l.addressOf(m)
	if err != nil {
		return amqp10.Errorf(amqp10.PreconditionFailed, "%s", errorOf(err).Description)
	}
	n := l.session.conn
	if n.properties, p.Body, err = convert.Store(n.properties[:0], m); err != nil {
		return err
	}
	if err := l.checkSize(len(p.Body)); err != nil {
		return err
	}
	p.Exchange, p.RoutingKey, p.Properties = a.exchange, a.key, bytes.Clone(n.properties)
	return l.session.Check(p)
}

func (l *inbound) addressOf(m *amqp10.Message) (a address, err error) {
	a = l.address
	if l.kind == anonymousTarget {
		to := m.Properties.Field(amqp10.To)
		if !to.IsText() {
			return a, amqp10.Errorf(amqp10.InvalidField, "a message on a link without a target address needs the property 'to'")
		}
		a, err = parseAddress(string(to.Bytes()))
	}
	if err == nil && a.keyInSubject {
		a.key = string(m.Properties.Field(amqp10.Subject).Bytes())
		err = checkNames(a.key)
	}
	return a, err
}

// refuse rejects a delivery. It detaches the link instead if the cause applies to the link, or if the
// client would not learn of it otherwise. A returned error closes the connection.
func (l *inbound) refuse(r receipt, err error) error {
	if interrupted(err) {
		return err
	}
	if e, own := errors.AsType[*amqp10.Error](err); own { // Check has reported the others
		l.reportRefusal(e)
	}
	if r.tx != nil {
		r.tx.fail(err)
	}
	if r.settled || is(err, amqp10.UnauthorizedAccess) || is(err, amqp10.MessageSizeExceeded) ||
		is(err, amqp10.NotFound) && l.kind == fixedTarget {
		l.session.conn.broker.Flush() // so that the detach follows the outcomes of earlier messages
		l.fail(err)
		return nil
	}
	l.session.conn.CountRefusal()
	l.answer(r, rejected(err))
	return nil
}

// reportRefusal tells traces of a message that is not published.
func (l *inbound) reportRefusal(cause *amqp10.Error) {
	switch b, a := l.session.conn.broker, l.address; {
	case l.kind == anonymousTarget:
		b.ReportDiscard(fsm.MessageRefused, "a message was refused ("+string(cause.Condition)+")")
	case l.kind != fixedTarget:
	case a.keyInSubject:
		b.ReportDiscard(fsm.MessageRefused, cause.Description, a.exchange)
	default:
		b.ReportDiscard(fsm.MessageRefused, cause.Description, a.exchange, a.key)
	}
}

// answer sends a delivery's outcome, and frees its credit. Any goroutine may call it.
func (l *inbound) answer(r receipt, outcome amqp10.Value) {
	l.session.conn.mu.Lock()
	defer l.session.conn.mu.Unlock()
	l.answerLocked(r, outcome)
}

func (l *inbound) answerLocked(r receipt, outcome amqp10.Value) {
	if r.tx != nil {
		outcome = amqp10.TypeTransactionalState.Of(r.tx.id, outcome)
	}
	if !r.settled && !l.session.stopped {
		l.session.outcomes.add(r.id, outcome)
	}
	l.pending--
	l.updateCredit()
}

// Confirm implements frontend.ChannelHandler.
func (s *session) Confirm(token uint64, _ fsm.Code, routed bool) { s.answerPublish(token, nil, routed) }

var _ frontend.Explainer = (*session)(nil)

// Refused implements frontend.Explainer. With the longest name, the outcome still fits in any frame.
func (s *session) Refused(token uint64, reason string) {
	rejection := queueFull
	if queue, ok := frontend.FullQueue(reason); ok {
		symbol, name := amqp10.Symbol.Text, strings.ToValidUTF8(queue, "?")
		info := amqp10.Map.Of(symbol("queue"), amqp10.String.Text(name), symbol("reason"), symbol("maxlen"))
		rejection = amqp10.TypeRejected.Of(amqp10.TypeError.Of(symbol(string(errFull.Condition)),
			amqp10.String.Text(errFull.Description), info))
	}
	s.answerPublish(token, rejection, false)
}

// answerPublish passes on the result of a publish. rejection is nil unless it was refused.
func (s *session) answerPublish(token uint64, rejection amqp10.Value, routed bool) {
	r, refused := receipt{id: uint32(token), settled: token&frontend.Unconfirmed != 0}, min(len(rejection), 1)
	if !r.settled {
		s.CountConfirms(1-refused, refused)
	}
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	switch l := s.publishers[uint32(token>>32)&serialMask]; {
	case l == nil:
	case rejection != nil:
		l.answerLocked(r, rejection)
	case routed:
		l.answerLocked(r, accepted)
	case l.kind == fixedTarget && l.address.isQueue() && token&cancellation == 0:
		l.failLocked(queueDeleted(l.address.key))
	default:
		l.answerLocked(r, released)
	}
}
