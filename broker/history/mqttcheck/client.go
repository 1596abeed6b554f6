package mqttcheck

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/mqtt"
)

// client connects a session to one node after another. It belongs to one goroutine at a time.
type client struct {
	session
	w                 *Workload
	rand              *rand.Rand
	id                string
	version           mqtt.Version
	expiry, willDelay uint32              // seconds; without an expiry, the session starts clean
	onMessage         func(*mqtt.Message) // may be nil

	conn                *conn // nil while disconnected
	node, attempts      int
	present, subscribed bool      // the broker has confirmed the session, and its subscriptions
	unanswered          time.Time // when a CONNECT last failed, which may still take the session over
}

// connect tries the nodes in turn, unless the client is connected. It fails once the workload stops.
func (c *client) connect() bool {
	for c.conn == nil && c.w.running.Err() == nil {
		c.node = (c.node + 1) % c.w.Nodes
		c.attempt()
		if c.conn == nil {
			pause(c.w.running, retryDelay)
		}
	}
	return c.conn != nil
}

func (c *client) attempt() {
	c.attempts++
	n := &conn{version: c.version, packets: make(chan *mqtt.Packet)}
	n.Client, n.Node, n.Consumes = fmt.Sprintf("%s-%d", c.id, c.attempts), c.node, true
	n.Dialed, n.Served = time.Now(), time.Now()
	ctx, cancel := context.WithTimeout(c.w.running, time.Second)
	defer cancel()
	if n.socket, n.err = c.w.Dial(ctx, n.Client, c.node); n.err != nil {
		return
	}
	c.w.readers.Go(func() { n.read(c.w.running, c.w.Patience) })
	n.will = c.w.ledger.add("will-of-"+n.Client, inbox(watcher), 2, false)
	will := n.will.Message
	will.Properties = will.Properties.WithUint(mqtt.WillDelay, c.willDelay)
	p := mqtt.Packet{Type: mqtt.Connect, Login: &mqtt.Login{ClientID: c.id, CleanStart: c.expiry == 0, Will: &will,
		User: c.w.User, Password: c.w.Password, HasUser: true, HasPassword: true}}
	p.Properties = p.Properties.WithUint(mqtt.SessionExpiry, c.expiry).WithUint(mqtt.ReceiveMaximum, window)
	n.send(p)
	ack := <-n.packets
	if ack == nil || ack.Type != mqtt.Connack || ack.Reason != mqtt.Success {
		n.close()
		c.checkReadError(n)
		c.unanswered = time.Now()
		return
	}
	if c.present && ack.SessionPresent != (c.expiry > 0) {
		c.w.History.Violation("MQTT connection %s got Session Present %t", n.Client, ack.SessionPresent)
	}
	c.w.History.Note("%s connected to n%d", n.Client, c.node+1)
	c.conn, c.present, n.Opened = n, true, time.Now()
	for _, p := range c.inFlight {
		n.send(p)
	}
}

func (c *client) checkReadError(n *conn) {
	if _, invalid := errors.AsType[*mqtt.Error](n.err); invalid || errors.Is(n.err, os.ErrDeadlineExceeded) {
		c.w.History.Violation("MQTT connection %s to n%d: %v", n.Client, n.Node+1, n.err)
	}
}

// detach records the end of the connection, which the caller must close.
func (c *client) detach(will expectation) *conn {
	n := c.conn
	if c.conn, n.Ended = nil, time.Now(); c.willDelay == longDelay {
		will = forbidden
	}
	c.w.History.Note("%s ended %s", n.Client, n.Text)
	c.w.ledger.ended(n.Connection, n.will, will)
	return n
}

func (c *client) disconnect(will expectation) {
	c.conn.send(mqtt.Packet{Type: mqtt.Disconnect})
	c.detach(will).awaitClose()
}

// closed handles a close by the broker or the network, with its DISCONNECT or nil.
func (c *client) closed(p *mqtt.Packet) {
	n := c.conn
	n.close()
	if c.w.running.Err() != nil {
		c.detach(optional)
		return
	}
	c.checkReadError(n)
	if n.Text = n.err.Error(); p != nil {
		n.Text = describe(p)
	}
	if p != nil || c.version < mqtt.V5 {
		n.Code = amqp091.ConnectionForced
	}
	mayBeTakeover := c.version < mqtt.V5 || p != nil && p.Reason == mqtt.SessionTakenOver
	n.Forced = !mayBeTakeover || time.Since(c.unanswered) > lateConnect
	c.detach(required)
}

func (c *client) publish(topic string, qos uint8, retain bool) *message {
	m := c.w.ledger.add(c.id, topic, qos, retain)
	c.conn.send(c.session.publish(m.Message))
	return m
}

// subscribe reports whether the connection lasted until the SUBACK.
func (c *client) subscribe(filters ...string) bool {
	p := mqtt.Packet{Type: mqtt.Subscribe, ID: maxPacketID + 1}
	for _, f := range filters {
		p.Filters = append(p.Filters, mqtt.Filter{Text: f, QoS: 2})
	}
	c.conn.send(p)
	return c.await(func() bool { return c.subscribed })
}

// flush waits for a message to the client itself, and so for everything in its queue.
func (c *client) flush() bool {
	if !c.await(func() bool { return len(c.inFlight) < window }) {
		return false
	}
	m := c.publish(inbox(c.id), 1, false)
	return c.await(func() bool { return c.w.ledger.arrived(m) })
}

// await handles packets until a condition holds. It reports whether the client is still connected.
func (c *client) await(condition func() bool) bool {
	for c.conn != nil && !condition() {
		c.receive(<-c.conn.packets)
	}
	return c.conn != nil
}

// receive handles a packet, or nil for the end of the connection.
func (c *client) receive(p *mqtt.Packet) {
	if p == nil || p.Type == mqtt.Disconnect {
		c.closed(p)
		return
	}
	c.w.History.Note("%s got %s %d %s", c.conn.Client, p.Type, p.ID, p.Payload)
	switch p.Type {
	case mqtt.Pingresp:
		return
	case mqtt.Suback:
		if c.subscribed = true; slices.Max(p.Reasons) > 2 {
			c.w.History.Violation("MQTT connection %s got SUBACK %x", c.conn.Client, p.Reasons)
		}
		return
	}
	st, err := c.handle(p)
	switch {
	case err != nil:
		c.w.History.Violation("MQTT connection %s: %v", c.conn.Client, err)
	case st.accepted != nil:
		if sent := c.w.ledger.accepted(st.accepted); sent.After(c.conn.Served) {
			c.conn.Served = sent
		}
	case st.delivered != nil && c.onMessage != nil && st.delivered.Topic != inbox(c.id):
		c.onMessage(st.delivered)
	case st.delivered != nil:
		c.w.ledger.delivered(c.id, st.delivered)
	}
	if st.reply != 0 {
		c.conn.send(mqtt.Packet{Type: st.reply, ID: p.ID})
	}
}
