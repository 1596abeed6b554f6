package amqp

import (
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	// maxPending is the maximum number of publishes that a connection batches before submitting
	// them to the broker.
	maxPending = 256
	// maxExpiration is the maximum per-message TTL in milliseconds: ten years.
	maxExpiration = 315_360_000_000
)

// publishBatch holds consecutive publishes of one channel that have been read but not yet submitted
// to the broker.
type publishBatch struct {
	channel *channel
	list    []broker.Publication
}

// publish validates a complete message and submits it to the broker. In the common case, the
// message joins the connection's current batch of publishes. Otherwise it is submitted on its own,
// after the channel's queued requests.
func (c *channel) publish(m incoming) error {
	n := c.connection
	if m.immediate {
		return amqp091.Errorf(amqp091.NotImplemented, amqp091.BasicPublishID, "immediate=true")
	}
	p := broker.Publication{Exchange: m.exchange, RoutingKey: m.key, Properties: m.Properties, Body: m.Body}
	if m.upload != 0 {
		p.Body, p.Upload = nil, m.upload
	}
	if c.confirming {
		c.published++
		p.Token = c.published
	}
	if n.backend.Blocked() {
		n.pinArena()
		n.block(n.backend.ShortOf())
		return c.publishInOrder(p, m.mandatory, m.retained) // the publish waits in the channel's queue, so reading continues
	}
	if m.mandatory || m.upload != 0 || c.tx != nil || c.requests.Busy() || c.hasFailed() || !n.session.LetIn(1) {
		n.pinArena()
		err := c.publishInOrder(p, m.mandatory, m.retained)
		n.blockIfQueued() // an alarm may have started meanwhile
		return err
	}
	if x := c.preparePublish(&p); x != nil {
		x.Cause = amqp091.BasicPublishID
		c.fail(x)
		return nil
	}
	if n.batch.channel != c {
		n.flush()
		n.batch.channel = c
	}
	if n.batch.list = append(n.batch.list, p); len(n.batch.list) >= maxPending {
		n.flush()
	}
	return nil
}

// publishInOrder publishes one message after the channel's queued requests. If isMandatory is true
// and the body was uploaded in parts, retained holds them for basic.return.
func (c *channel) publishInOrder(p broker.Publication, isMandatory bool, retained [][]byte) error {
	n := c.connection
	n.flush()
	if !c.is(stateOpen) { // the batch was refused, so no later message may be published
		return nil
	}
	var done broker.Completer = c
	if isMandatory {
		done = &mandatory{channel: c, publication: p, parts: retained}
	}
	tx := c.tx
	if tx == nil {
		c.CountPublishes(1, c.confirming)
	}
	if isMandatory && tx == nil {
		c.pendingMandatory.Add(1)
	}
	send := sessionChannel.Publish
	publish := func() error {
		if x := c.preparePublish(&p); x != nil {
			x.Cause = amqp091.BasicPublishID
			return x
		}
		if tx != nil {
			return tx.publish(p, isMandatory, done)
		}
		err := send(c.sessionChannel, c.publishing, []broker.Publication{p}, done)
		if err == nil && p.Upload != 0 {
			c.uploads.remove(p.Upload)
		}
		return err
	}
	if c.requests.Busy() || tx != nil && n.session.HeldUp() || tx == nil && !n.session.LetIn(1) {
		n.queued.Add(1)
		release := n.session.HoldPublish()
		c.enqueueThen(len(p.Body)+totalBytes(retained)+len(p.Properties), publish, func() { n.queued.Add(-1); release() })
		return nil
	}
	send = sessionChannel.Submit
	return c.runOrEnqueue(0, publish)
}

// flush submits the connection's batched publishes to the broker.
func (n *connection) flush() {
	if len(n.batch.list) == 0 {
		return
	}
	c := n.batch.channel
	c.CountPublishes(len(n.batch.list), c.confirming)
	var done broker.Completer = c
	if r := n.arena; r != nil {
		r.refs.Add(int64(len(n.batch.list)))
		done = &arenaCompleter{c, r}
	}
	// Use Submit rather than Publish, which would block the goroutine that reads frames if an alarm
	// has started since these publishes were admitted.
	err := c.Submit(c.context, n.batch.list, done)
	clear(n.batch.list)
	n.batch.list = n.batch.list[:0]
	if err != nil {
		c.handleError(exceptionOf(err, amqp091.BasicPublishID))
	}
}

// preparePublish checks a message's permissions, exchange and properties, and fills in the direct
// reply-to address. A returned exception closes the channel.
func (c *channel) preparePublish(p *broker.Publication) *amqp091.Error {
	n := c.connection
	if err := n.session.permitPublish(p.Exchange, p.RoutingKey, p.Properties); err != nil {
		return exceptionOf(err, amqp091.BasicPublishID)
	}
	found, internal, err := n.session.LookupExchange(p.Exchange)
	if err == nil && !found { // a deposed leader may not know the exchange, but fails this request
		if err = c.topology().ExchangeExists(c.context, p.Exchange); err == nil {
			found, internal, err = n.session.LookupExchange(p.Exchange)
		}
	}
	switch {
	case err != nil:
		return exceptionOf(err, amqp091.BasicPublishID)
	case !found:
		return refuse(amqp091.NotFound, "no exchange '%s' in vhost '%s'", p.Exchange, n.session.VhostName())
	case internal:
		return refuse(amqp091.AccessRefused, "cannot publish to internal exchange '%s' in vhost '%s'", p.Exchange, n.session.VhostName())
	}
	properties := amqp091.PropertyBytes(p.Properties)
	if to, ok := properties.Value(amqp091.PropertyReplyTo); ok && string(to) == broker.ReplyQueue {
		address := c.ReplyAddress()
		if address == "" {
			return refuse(amqp091.PreconditionFailed, "fast reply consumer does not exist")
		}
		p.Properties = properties.AppendWith(nil, amqp091.PropertyReplyTo, []byte(address))
	}
	if text, ok := properties.Value(amqp091.PropertyExpiration); ok {
		if reason := checkExpiration(string(text)); reason != "" {
			return refuse(amqp091.PreconditionFailed, "invalid expiration '%s': %s", text, reason)
		}
	}
	if r := fsm.CheckProperties(p.Properties); r.Code != fsm.OK {
		return exceptionOfCode(r.Code, r.Message, amqp091.BasicPublishID)
	}
	return nil
}

// checkExpiration returns RabbitMQ's error reason if s is not a valid expiration, or "" if it is.
func checkExpiration(s string) string {
	digits := s
	if s != "" && (s[0] == '+' || s[0] == '-') {
		digits = s[1:]
	}
	end := strings.IndexFunc(digits, func(r rune) bool { return r < '0' || r > '9' })
	switch {
	case digits == "" || end == 0:
		return "no_integer"
	case end > 0:
		return "{leftover_string,\"" + digits[end:] + "\"}"
	}
	number := strings.TrimLeft(digits, "0")
	value, err := strconv.ParseUint(digits, 10, 64)
	switch {
	case s[0] == '-' && number != "":
		return "{value_negative,-" + number + "}"
	case err != nil || value > maxExpiration:
		return "{value_too_large," + number + "}"
	}
	return ""
}

// Complete implements broker.Completer for publishes. number is the publish's confirm sequence
// number, or 0 if confirms are disabled.
func (c *channel) Complete(number uint64, r fsm.Result) {
	if r.Code == fsm.OK && r.Routed == 0 {
		c.CountUnroutable(false)
	}
	c.answer(number, r)
}

// answer sends the confirm or the exception that the result of a publish calls for.
func (c *channel) answer(number uint64, r fsm.Result) {
	switch {
	case r.Code == fsm.OK:
		if number != 0 {
			c.confirms.settle(number, false)
		}
	case r.Code == fsm.QueueFull:
		if number != 0 {
			c.confirms.settle(number, true)
		}
	case r.Code < 600:
		c.failAsync(exceptionOfCode(r.Code, r.Message, amqp091.BasicPublishID))
	}
	// Any other code means that the outcome is unknown, the session has ended or an earlier publish
	// was refused. No confirm is sent, and the connection or the channel is about to close.
}

// mandatory handles the result of a publish that has the mandatory flag. If the message was routed
// to no queue, it sends basic.return before the confirm.
type mandatory struct {
	channel     *channel
	publication broker.Publication
	parts       [][]byte // the body, if it was uploaded
}

// Complete implements broker.Completer.
func (m *mandatory) Complete(number uint64, r fsm.Result) {
	if r.Code == fsm.OK && r.Routed == 0 {
		m.sendReturn()
	}
	m.channel.answer(number, r)
	m.channel.pendingMandatory.Add(-1)
}

// sendReturn sends the message back to its publisher with basic.return.
func (m *mandatory) sendReturn() {
	c, p := m.channel, &m.publication
	n := c.connection
	c.CountUnroutable(true)
	method := &amqp091.BasicReturn{ReplyCode: uint16(amqp091.NoRoute), ReplyText: "NO_ROUTE", Exchange: p.Exchange, RoutingKey: p.RoutingKey}
	switch properties := fsm.StripBCC(p.Properties); {
	case p.Upload != 0:
		c.sendLarge(method, properties, m.parts...)
	case len(p.Body) > fsm.MaxInlineBody: // a direct reply
		c.sendLarge(method, properties, p.Body)
	default:
		c.append(func(b []byte) []byte {
			return amqp091.AppendContent(method.AppendFrame(b, c.number), c.number, properties, p.Body, n.frameMax)
		})
	}
}
