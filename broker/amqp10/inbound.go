package amqp10

import (
	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/protocol/amqp10"
)

// senderCredit is how many messages of a link may await their outcome. It is below the length of a
// channel's request queue, so that a blocked link does not stop the connection's reader by itself.
const senderCredit = 1000

// targetKind is what an inbound link sends to.
type targetKind uint8

const (
	fixedTarget     targetKind = iota
	anonymousTarget            // each message has an address
	managementTarget
	coordinatorTarget
)

// inbound is a link on which the client sends.
type inbound struct {
	*link

	// These fields are constant once the link is attached.
	kind    targetKind
	address address

	partial incoming // only the reader uses it

	// The connection's mu guards these fields.
	count, credit uint32 // the standard's delivery-count and link-credit
	pending       uint32 // deliveries without an outcome
	revoked       bool   // credit was taken back, so the client may have exceeded it in good faith
	abandoned     bool   // see abandonBlocked
}

func (l *inbound) open(request, reply *amqp10.Attach) (err error) {
	reply.Source, reply.MaxMessageSize = request.Source, amqp10.Ulong.Number(l.session.conn.server.config.MaxMessage)
	if request.Target.Descriptor() == amqp10.TypeCoordinator {
		l.kind = coordinatorTarget
		reply.Target = amqp10.TypeCoordinator.Of(symbols("amqp:local-transactions", "amqp:multi-txns-per-ssn", "amqp:multi-ssns-per-txn"))
		return nil
	}
	var t amqp10.Target
	if request.Target != nil {
		err = amqp10.Decode(request.Target, &t)
	}
	switch text := string(t.Address.Bytes()); {
	case err != nil:
	case t.Dynamic:
		l.address.key, err = l.declareDynamic(t.Capabilities)
		t.Address = convert.QueueAddress(l.address.key)
	case text == "":
		l.kind = anonymousTarget
	case text == managementAddress:
		l.kind = managementTarget
	default:
		if l.address, err = l.session.resolve(text); err == nil {
			err = l.checkTarget()
		}
	}
	t.Capabilities = honoured(t.Capabilities, map[string]bool{"queue": l.kind <= anonymousTarget && l.address.exchange == "",
		"topic": l.address.exchange != "", "temporary-queue": t.Dynamic})
	reply.Target = amqp10.Append(nil, &t)
	return err
}

func (l *inbound) checkTarget() error {
	s, a := l.session, l.address
	if a.keyInSubject && a.exchange != "" {
		return s.ExchangeExists(s.Context(), a.exchange)
	}
	if err := s.CheckAddress(a.exchange, a.key); err != nil {
		return err
	}
	if a.exchange != "" || a.keyInSubject {
		return nil
	}
	return s.checkQueue(a.key)
}

// checkQueue returns an error if a queue does not exist. Another connection's exclusive queue does.
func (s *session) checkQueue(name string) error {
	if _, err := s.QueueExists(s.Context(), name); !is(err, amqp10.ResourceLocked) {
		return err
	}
	return nil
}

func (l *inbound) start() {
	l.session.publishers[l.serial] = l
	l.updateCredit()
}

// updateCredit replenishes the credit. During an alarm it takes back that of an idle link instead,
// whose next message would block the session's later requests. The caller holds the connection's mu.
func (l *inbound) updateCredit() {
	switch {
	case l.state != attached:
	case l.kind <= anonymousTarget && l.session.conn.broker.HasAlarm():
		if l.pending == 0 && l.credit > 0 {
			l.credit, l.revoked = 0, true
			l.sendFlow()
		}
	case l.credit+l.pending <= senderCredit*3/4:
		l.credit = senderCredit - l.pending
		l.sendFlow()
	}
}

func (l *inbound) sendFlow() {
	l.session.sendFlow(amqp10.Flow{Handle: amqp10.Some(l.handle), DeliveryCount: amqp10.Some(l.count),
		LinkCredit: amqp10.Some(l.credit)})
}

func (l *inbound) flow(f amqp10.Flow) {
	l.session.conn.mu.Lock()
	defer l.session.conn.mu.Unlock()
	if skipped := f.DeliveryCount.Or(l.count) - l.count; skipped <= l.credit {
		l.count, l.credit = l.count+skipped, l.credit-skipped
		l.updateCredit()
	}
	if f.Echo && l.state == attached {
		l.sendFlow()
	}
}

// admit counts a transfer frame, and reports whether the link takes it.
func (l *inbound) admit(first bool) bool {
	l.session.conn.mu.Lock()
	defer l.session.conn.mu.Unlock()
	l.session.nextIncoming++
	if first {
		if l.credit == 0 && !l.revoked {
			l.failLocked(amqp10.Errorf(amqp10.TransferLimitExceeded, "the client sent a message without link credit"))
		}
		l.count, l.credit, l.pending = l.count+1, max(l.credit, 1)-1, l.pending+1
	}
	return l.state == attached
}

func (l *inbound) close() error {
	err := l.session.AwaitApplied() // the outcomes precede the detach
	l.session.conn.mu.Lock()
	defer l.session.conn.mu.Unlock()
	delete(l.session.publishers, l.serial)
	if l.abandoned && l.pending > 0 && l.cause == nil {
		l.cause = amqp10.Errorf(amqp10.ResourceLimitExceeded, "%d messages were dropped because an alarm blocks publishing", l.pending)
		l.session.ForgetDropped()
	}
	return err
}
