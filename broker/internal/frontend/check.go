package frontend

import (
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// maxExpiration is the maximum per-message TTL in milliseconds: ten years.
const maxExpiration = 315_360_000_000

// Check checks a message's permissions, exchange, expiration, CC and BCC, and fills in its direct
// reply-to address. A refusal is a *broker.Error. Publish calls Check; a protocol calls it first to
// refuse a message without failing the channel. Traces show the refusal.
func (c *Channel) Check(p *broker.Publication) error {
	if len(p.Properties) == 0 {
		return c.check(p, noProperties)
	}
	return c.check(p, p.Properties)
}

// CheckAddress is Check without a message, so traces show nothing.
func (c *Channel) CheckAddress(exchange, key string) error {
	return c.check(&broker.Publication{Exchange: exchange, RoutingKey: key}, nil)
}

var noProperties = []byte{0, 0}

func (c *Channel) check(p *broker.Publication, properties []byte) error {
	s := c.session.backend
	if err := s.permitPublish(p.Exchange, p.RoutingKey, properties); err != nil {
		return err
	}
	found, internal, err := s.LookupExchange(p.Exchange)
	if err == nil && !found { // a deposed leader may not know the exchange, but fails this request
		if err = c.ExchangeExists(c.context, p.Exchange); err == nil {
			found, internal, err = s.LookupExchange(p.Exchange)
		}
	}
	switch {
	case err != nil:
	case !found:
		err = errorf(fsm.NotFound, "no exchange '%s' in vhost '%s'", p.Exchange, s.VhostName())
	case internal:
		err = errorf(fsm.AccessRefused, "cannot publish to internal exchange '%s' in vhost '%s'", p.Exchange, s.VhostName())
	}
	if err == nil {
		err = c.checkProperties(p)
	} else if _, held := s.(holderSession); held { // the leader was asked, and has told the traces
		return err
	}
	if err != nil {
		s.reportDiscard(fsm.MessageRefused, err.Error(), p.Exchange, p.RoutingKey)
	}
	return err
}

func (c *Channel) checkProperties(p *broker.Publication) error {
	properties := amqp091.PropertyBytes(p.Properties)
	if to, ok := properties.Value(amqp091.PropertyReplyTo); ok && string(to) == broker.ReplyQueue {
		address := c.backend.ReplyAddress()
		if address == "" {
			return errorf(fsm.PreconditionFailed, "fast reply consumer does not exist")
		}
		p.Properties = properties.AppendWith(nil, amqp091.PropertyReplyTo, []byte(address))
	}
	if text, ok := properties.Value(amqp091.PropertyExpiration); ok {
		if reason := checkExpiration(string(text)); reason != "" {
			return errorf(fsm.PreconditionFailed, "invalid expiration '%s': %s", text, reason)
		}
	}
	if r := fsm.CheckProperties(p.Properties); r.Code != fsm.OK {
		return resultError(r)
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
