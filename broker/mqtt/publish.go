package mqtt

import (
	"io"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/internal/format/mqttconvert"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

// maxScratch is the size up to which a connection keeps its scratch space.
const maxScratch = 1 << 10

// publish handles PUBLISH.
func (n *connection) publish(p *mqtt.Packet) error {
	var m frontend.Message
	err := n.resolveAlias(p)
	switch {
	case err != nil:
		return err
	case p.QoS > 0:
		n.update(func() { m.Token, err = n.in.add(p) })
		if m.Token == 0 {
			if err == nil {
				n.reportDiscard(p, fsm.MessageDuplicate, "it repeats an earlier publish")
			}
			return err
		}
		if n.version == mqtt.V5 {
			m.Token |= frontend.Returned
		}
	case p.Retain:
		m.Token = frontend.Unconfirmed
	}
	if err = n.prepare(&m, p); err == nil {
		err = invalidMessage(n.channel.Check(&m.Publication))
	} else if e := errorOf(err); e != nil {
		n.reportDiscard(p, fsm.MessageRefused, e.Text)
	}
	if err != nil {
		e := errorOf(err)
		drops := n.server.config.DropUnauthorized && e != nil && e.Reason == mqtt.NotAuthorized
		if (drops || e == errReadOnly) && p.QoS == 0 { // a bridge may forward its own broker's topics
			n.warn("refused MQTT publish", e)
			return nil
		}
		if e == nil || p.QoS == 0 || n.version != mqtt.V5 && !drops || e.Reason == mqtt.UnspecifiedError {
			return err
		}
		n.warn("refused MQTT publish", e)
		n.update(func() { n.in.resolve(m.Token, e.Reason, e.Text) })
		return nil
	}
	if p.Pending > 0 {
		body := n.channel.BeginBody(m.Exchange, m.RoutingKey, uint64(p.Pending), false)
		for left := p.Pending; left > 0; left -= pieceBytes {
			part := make([]byte, min(left, pieceBytes))
			n.partBytes = len(part)
			if _, err := io.ReadFull(n.reader, part); err != nil {
				n.channel.ReportDropped(m.Exchange, m.RoutingKey, body.Upload, p.QoS > 0)
				return err
			}
			body.Append(part)
		}
		m.Upload, n.partBytes = body.Upload, 0
	}
	return n.channel.Publish(&m)
}

func (n *connection) reportDiscard(p *mqtt.Packet, event fsm.MessageEvent, reason string) {
	n.session.ReportDiscard(event, reason, topic.Exchange, topic.Key(p.Topic))
}

// resolveAlias sets or looks up the topic of an alias.
func (n *connection) resolveAlias(p *mqtt.Packet) error {
	if _, ok := p.Properties.Uint(mqtt.SubscriptionID); ok {
		return mqtt.Errorf(mqtt.ProtocolError, "a client's PUBLISH may not have a subscription identifier")
	}
	alias, ok := p.Properties.Uint(mqtt.TopicAlias)
	switch {
	case !ok:
		return nil
	case alias == 0 || alias > maxAliases:
		return mqtt.Errorf(mqtt.InvalidTopicAlias, "topic alias %d is not from 1 to %d", alias, maxAliases)
	case n.aliases == nil:
		n.aliases = make([]string, maxAliases)
	}
	if p.Topic != "" { // one that is too long stays so
		n.aliases[alias-1] = strings.Clone(p.Topic[:min(len(p.Topic), topic.MaxBytes+1)])
	}
	if p.Topic = n.aliases[alias-1]; p.Topic == "" {
		return mqtt.Errorf(mqtt.ProtocolError, "topic alias %d has no topic", alias)
	}
	return nil
}

// checkMessage applies the limits on a message whose payload has the given size.
func (n *connection) checkMessage(m *mqtt.Message, size int) error {
	switch limit := n.server.config.MaxMessage; {
	case m.Topic == "" || len(m.Topic) > topic.MaxBytes:
		return mqtt.Errorf(mqtt.InvalidTopic, "a topic has 1 to %d bytes", topic.MaxBytes)
	case isStatusTopic(m.Topic):
		return errReadOnly
	case n.server.config.StrictText && !mqttconvert.IsPortable(m):
		reason := mqtt.InvalidPayloadFormat
		if !mqttconvert.IsPortable(&mqtt.Message{Topic: m.Topic}) {
			reason = mqtt.InvalidTopic
		}
		return mqtt.Errorf(reason, "a message on %q has a control character, a noncharacter or invalid UTF-8 (--mqtt-text strict)", m.Topic)
	case uint64(size) > limit:
		return mqtt.Errorf(mqtt.QuotaExceeded, "the message exceeds the maximum of %d bytes (--max-message-size)", limit)
	case size <= fsm.MaxInlineBody:
		return nil
	}
	return n.channel.CheckBodySize(uint64(size))
}

// prepare copies a packet to m, unless it must be refused.
func (n *connection) prepare(m *frontend.Message, p *mqtt.Packet) error {
	if err := n.checkMessage(&p.Message, len(p.Payload)+p.Pending); err != nil {
		return err
	}
	properties, err := mqttconvert.Store(n.properties[:0], &p.Message, n.client, p.ID)
	if err != nil {
		return err
	}
	if cap(properties) <= maxScratch {
		n.properties = properties
	}
	both, at := slices.Concat(properties, p.Payload), len(properties)
	m.Exchange, m.RoutingKey, m.Properties, m.Body = topic.Exchange, topic.Key(p.Topic), both[:at:at], both[at:]
	return nil
}

// Confirm implements frontend.ChannelHandler.
func (n *connection) Confirm(token uint64, _ fsm.Code, routed bool) {
	reason := mqtt.Success
	if !routed {
		reason = mqtt.NoMatchingSubscribers
	}
	if token != frontend.Unconfirmed {
		n.channel.CountConfirms(1, 0)
		n.update(func() { n.in.resolve(token, reason, "") })
	}
}

// Refused implements frontend.Explainer. If no acknowledgement can say so, it closes the connection.
func (n *connection) Refused(token uint64, reason string) {
	if token != frontend.Unconfirmed {
		n.channel.CountConfirms(0, 1)
	}
	if token == frontend.Unconfirmed || n.version != mqtt.V5 {
		n.channel.Abort(mqtt.Errorf(mqtt.QuotaExceeded, "%s", reason))
		return
	}
	n.update(func() { n.in.resolve(token, mqtt.QuotaExceeded, reason) })
}
