package amqp10

import (
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp10"
)

// outbound is a link on which the client receives.
type outbound struct {
	*link
	tag     string // of its consumer
	maxSize uint64 // the client's max-message-size; 0 for none

	// These fields are constant once the link is attached.
	queue      string // "" for a management link
	settled    bool   // deliveries are settled when they are sent
	management bool
	subscribes bool // the source is an exchange

	defaultOutcome amqp10.Value // of a delivery that the client gives none

	// The connection's mu guards these fields.
	credit    credit
	activity  activity
	wanted    amqp10.Flow // the client's latest flow, if it has not been applied; see applyFlows
	applying  bool        // applyFlows is running, or will be once the link is attached
	draining  bool        // as in the last flow that was applied
	flowDue   bool        // a flow must follow the unsent messages
	unsent    int         // messages in the session's window
	withheld  []uint64    // tags of the deliveries that will not be sent
	responses []outgoing  // management responses that wait for credit
}

func newOutbound(l *link, a *amqp10.Attach) *outbound {
	return &outbound{link: l, tag: fmt.Sprintf("%.60s.%d", l.name, l.serial), maxSize: a.MaxMessageSize.Number(),
		settled: a.SenderSettleMode == amqp10.Some(amqp10.Settled), credit: credit{base: firstSerial}, applying: true}
}

func (l *outbound) open(request, reply *amqp10.Attach) (err error) {
	if request.Source == nil {
		return amqp10.Errorf(amqp10.NotFound, "the link has no source, and links cannot be recovered")
	}
	var source amqp10.Source
	if err := amqp10.Decode(request.Source, &source); err != nil {
		return err
	}
	switch text := string(source.Address.Bytes()); {
	case source.Dynamic && hasSymbol(source.Capabilities, volatileQueue):
		source.Filter, err = nil, l.consumeReplies()
	case text == managementAddress:
		source.Filter, l.management = nil, true
		l.settled = request.SenderSettleMode != amqp10.Some(amqp10.Unsettled)
		l.register(l.tag)
	default:
		err = l.consume(&source, request.Properties)
	}
	if source.Dynamic {
		source.Address = convert.QueueAddress(l.queue)
	}
	source.Capabilities = honoured(source.Capabilities, map[string]bool{"queue": !l.subscribes && !l.management,
		"topic": l.subscribes, "temporary-queue": source.Dynamic, volatileQueue: source.Dynamic})
	l.defaultOutcome = released
	if o := source.DefaultOutcome; o.Descriptor() == amqp10.TypeModified && o.Field(0).Number() != 0 {
		l.defaultOutcome = amqp10.TypeModified.Of(amqp10.Boolean(true)) // delivery-failed
	}
	source.DefaultOutcome = l.defaultOutcome
	reply.Source, reply.Target = amqp10.Append(nil, &source), request.Target
	reply.ReceiverSettleMode = request.ReceiverSettleMode
	return err
}

func (l *outbound) register(tag string) {
	l.session.conn.mu.Lock()
	defer l.session.conn.mu.Unlock()
	l.session.consumers[tag] = l
}

func (l *outbound) consumeReplies() (err error) {
	if !l.settled {
		return amqp10.Errorf(amqp10.InvalidField, "a volatile queue needs the snd-settle-mode 'settled'")
	}
	l.queue, err = l.session.ConsumeReplies(l.tag, l.register)
	return err
}

// consume starts the link's consumer, and reduces the source's filters to those in effect.
func (l *outbound) consume(source *amqp10.Source, properties amqp10.Value) (err error) {
	s, c := l.session, broker.Consumer{Tag: l.tag, AutoAck: l.settled}
	if c.Arguments, source.Filter, err = consumerArguments(source.Filter, properties); err != nil {
		return err
	}
	if c.Queue, err = l.findQueue(source); err != nil {
		return err
	}
	l.queue = c.Queue
	if string(source.DistributionMode.Bytes()) == "copy" && !l.subscribes || source.Filter != nil {
		if q, err := s.DescribeQueue(s.Context(), c.Queue); err != nil {
			return err
		} else if q.Type != "stream" {
			return amqp10.Errorf(amqp10.NotImplemented,
				"queue '%s' is not a stream, so it cannot be filtered or browsed (distribution-mode copy)", c.Queue)
		}
	}
	if err := c.ReadArguments(s.conn.broker.Vhost()); err != nil {
		return err
	}
	if l.subscribes {
		frontend.MarkSubscription(&c)
	}
	return s.Consume(s.Context(), c, l.register)
}

func (l *outbound) start() { l.session.conn.Go(l.applyFlows) }

// deliver sends a message of the link's consumer, now or later. The caller holds the connection's mu.
func (l *outbound) deliver(d *broker.Delivery) (sent bool) {
	n, m := l.session.conn, outgoing{link: l, tag: d.Tag, body: d.Message.Body}
	m.head, m.footer = convert.Load(n.head[:0], d.Message, d.Quorum)
	n.head = m.head
	if l.maxSize > 0 && uint64(m.size()) > l.maxSize {
		l.failLocked(amqp10.Errorf(amqp10.MessageSizeExceeded, "a message of %d bytes exceeds the link's max-message-size of %d",
			m.size(), l.maxSize))
	}
	if l.state != attached {
		l.withheld = append(l.withheld, d.Tag)
		return false
	}
	l.send(&m)
	return l.unsent == 0
}

// send uses a credit for a message. The caller holds the connection's mu.
func (l *outbound) send(m *outgoing) {
	l.credit.sent++
	l.unsent++
	l.session.window.send(m)
}

// sent is called when a message has left the window. The caller holds the connection's mu.
func (l *outbound) sent(m *outgoing) {
	l.unsent--
	l.session.conn.responseBytes -= m.responseBytes
	l.sendDueFlow()
}

// dropUnsent gives up the messages that wait. The caller holds the connection's mu.
func (l *outbound) dropUnsent() {
	for _, m := range append(l.session.window.drop(l), l.responses...) {
		l.session.conn.responseBytes -= m.responseBytes
		l.withheld = append(l.withheld, m.tag)
	}
	l.responses = nil
}

// close requeues before it cancels, so that the next single active consumer gets the messages in order.
func (l *outbound) close() error {
	s := l.session
	s.SetLimit(l.tag, 0)
	if err := s.AwaitLimit(s.Context(), l.tag, false); err != nil {
		return err
	}
	l.requeue()
	if err := s.Cancel(s.Context(), l.tag); err != nil {
		return err
	}
	l.requeue() // a flow may have raced with the lowered limit
	s.conn.mu.Lock()
	delete(s.consumers, l.tag)
	s.conn.mu.Unlock()
	return s.AwaitApplied()
}

// requeue gives the link's deliveries the default outcome, or fails them if an error ends the link.
func (l *outbound) requeue() {
	s, kind := l.session, l.kindOf(settlement{})
	s.conn.mu.Lock()
	if l.cause != nil || l.clientFailed {
		kind = fsm.Return
	}
	l.dropUnsent()
	tags := l.withheld
	l.withheld = nil
	s.conn.mu.Unlock()
	tags = append(tags, s.unsettled.take(func(d delivery) bool { return d.link == l })...)
	slices.Sort(tags)
	s.SettleNow(kind, tags...)
}
