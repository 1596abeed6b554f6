package mqtt

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt"
)

// lingerTimeout lets a client read the last packet, which a reset for unread input could destroy.
const lingerTimeout = 2 * time.Second

// yieldEvery keeps a flood of packets that need no waiting, such as pings, from delaying other clients.
const yieldEvery = 512

// connection is the server side of one connection.
type connection struct {
	*frontend.Conn
	writer
	server *Server

	// These fields are constant after CONNECT.
	session            *frontend.Session
	channel            *frontend.Channel
	vhost, client      string
	turnGroup          string
	expiry             uint32 // seconds
	hasWill, connected bool
	dotsSeparate       bool
	bridge             bool // its subscriptions have No Local and Retain As Published

	// Only the reader uses these fields.
	reader     *mqtt.Reader
	aliases    []string
	partBytes  int          // of the buffer for a part of a large payload
	properties []byte       // scratch space
	batch      *filterBatch // the next packet of its type may join it; nil after a publish

	// The channel's worker owns these fields.
	consumers consumerSet
	postponed postponed
	upgraded  bool // the session uses fsm.LevelMQTTQueues

	statusUpdates sync.Once

	mu    sync.Mutex // guards the fields below
	in    inbound
	out   outbound
	steps steps
	idle  chan struct{} // closed when all steps are applied; nil if there are none
}

var (
	_ frontend.Selector     = (*connection)(nil)
	_ frontend.Explainer    = (*connection)(nil)
	_ frontend.AlarmHandler = (*connection)(nil)
)

func newConnection(s *Server, c *frontend.Conn) *connection {
	n := &connection{Conn: c, server: s, reader: mqtt.NewReader(c, maxConnect), writer: writer{buffer: c.Out, maxPacket: largestPacket}}
	n.reader.MaxBuffered = fsm.MaxInlineBody
	n.in = inbound{writer: &n.writer, steps: &n.steps}
	n.out = outbound{writer: &n.writer, steps: &n.steps, paused: true, warn: n.warn, strictText: s.config.StrictText}
	n.out.wake = func() {
		n.update(func() {
			n.out.timer = nil
			n.out.flush()
		})
	}
	c.BeforeRead = func() {
		bytes := n.reader.Buffered() + n.partBytes
		n.update(func() { bytes += n.in.excess() })
		c.ReportBuffered(bytes)
	}
	return n
}

func (n *connection) run() { n.close(n.RunReader(n.read)) }

// read handles packets until the connection is idle or must close.
func (n *connection) read() (err error) {
	var p mqtt.Packet
	if !n.connected {
		err = n.reader.Next(&p)
		n.version = n.reader.Version
		if err == nil {
			err = n.connect(&p)
		}
	}
	for packets := 1; err == nil; packets++ {
		if packets%yieldEvery == 0 {
			runtime.Gosched()
		}
		n.MayIdle = true
		err = n.reader.Next(&p)
		n.MayIdle = false
		if err == nil {
			n.adapt(&p)
			err = n.serve(&p)
		}
		if n.Context().Err() != nil { // nothing may be published after a refusal that closes the connection
			err = cmp.Or(err, frontend.ErrInterrupted)
		}
	}
	return err
}

// serve handles one packet. A returned error closes the connection.
func (n *connection) serve(p *mqtt.Packet) error {
	switch p.Type {
	case mqtt.Publish:
		n.batch = nil
		return n.publish(p)
	case mqtt.Pubrel:
		n.update(func() { n.in.release(p.ID) })
	case mqtt.Puback, mqtt.Pubrec, mqtt.Pubcomp:
		var tag uint64
		n.update(func() { tag = n.out.acknowledge(p) })
		if tag != 0 {
			return n.channel.Settle(fsm.Acknowledge, tag, false, func(err error) error { return err })
		}
	case mqtt.Subscribe, mqtt.Unsubscribe:
		n.changeSubscriptions(p)
	case mqtt.Pingreq:
		n.send(&mqtt.Packet{Type: mqtt.Pingresp})
	case mqtt.Disconnect:
		return n.disconnect(p)
	default:
		return mqtt.Errorf(mqtt.ProtocolError, "a connected client may not send %v", p.Type)
	}
	return nil
}

// close lets the packets so far take effect, releases the session, and then tells the client the cause.
func (n *connection) close(cause error) {
	e := n.closingError(cause)
	n.reader, n.BeforeRead = nil, nil // frees an incomplete packet
	n.ReportBuffered(0)
	if n.session != nil {
		if e != nil && e.Reason != mqtt.KeepAliveTimeout {
			n.session.ReportUnread(fmt.Sprintf("reason code %#x", byte(e.Reason)))
		}
		n.pause(true)
		n.session.Flush()
		n.awaitSteps()
		done := n.takeTurn()
		n.session.Drain(false)
		// The client repeats what was not acknowledged, but nothing tells it of messages with QoS 0.
		if err := n.session.Close(); errors.Is(err, frontend.ErrDropped) {
			n.server.warning.Warn(n.server.config.Frontend.Logger, "dropped MQTT messages with QoS 0", "peer", n.Peer(),
				"client", n.client, "reason", broker.AsError(err).Message)
		}
		done()
		n.update(n.out.discard)
		n.update(n.postponed.stop)
	}
	switch {
	case e == nil:
		return
	case n.connected && n.version == mqtt.V5:
		n.explain(mqtt.Packet{Type: mqtt.Disconnect, Reason: e.Reason}, e.Text)
	case n.connected || e.Reason == mqtt.KeepAliveTimeout:
	case n.version == mqtt.V5 || e.Reason != mqtt.MalformedPacket && e.Reason != mqtt.ProtocolError && e.Reason != mqtt.PacketTooLarge:
		n.explain(mqtt.Packet{Type: mqtt.Connack, Reason: e.Reason}, e.Text)
	}
	linger := lingerTimeout
	if e.Reason == mqtt.ReceiveMaximumExceeded { // the client answers thousands of packets first
		linger *= 5
	}
	n.Hangup(linger)
}

// closingError logs and returns why the server closes the connection, or nil if the client does. It also
// returns nil for a temporary refusal of CONNECT, because MQTT.js never retries after a CONNACK.
func (n *connection) closingError(cause error) *mqtt.Error {
	if cause == errDisconnected {
		return nil
	}
	cause = cmp.Or(n.Failure(), cause)
	e := errorOf(cause)
	if e != nil && e.Reason == mqtt.PacketTooLarge && n.connected {
		e = mqtt.Errorf(e.Reason, "%s; --max-message-size limits payloads", e.Text)
	}
	if n.session != nil && n.session.Reason() != "" {
		e = mqtt.Errorf(mqtt.AdministrativeAction, "%s", n.session.Reason())
		if e.Text == frontend.TakenOver {
			e.Reason = mqtt.SessionTakenOver
		}
	} else if broker.AsError(cause).Code == frontend.Forced {
		if e.Reason = mqtt.ServerShuttingDown; strings.HasSuffix(e.Text, frontend.TooManyPartials) {
			e.Reason = mqtt.QuotaExceeded
		}
	} else {
		if _, logged := errors.AsType[*auth.LoginError](cause); logged {
			n.CountRefusal()
		} else if e != nil {
			n.warn("closed MQTT connection after an error", e)
		}
		if !n.connected && isTemporary(cause) {
			return nil
		}
		return e
	}
	if e.Reason != mqtt.ServerShuttingDown {
		n.server.warning.Warn(n.server.config.Frontend.Logger, "closed MQTT connection", "peer", n.Peer(), "client", n.client, "reason", e.Text)
	}
	if !n.connected {
		return nil
	}
	return e
}

// warn counts and logs a refusal.
func (n *connection) warn(event string, e *mqtt.Error) {
	n.CountRefusal()
	n.server.warning.Warn(n.server.config.Frontend.Logger, event, "peer", n.Peer(),
		"client", n.client[:min(len(n.client), fsm.MaxNameBytes)], "reason", e.Text)
}

func (n *connection) pause(paused bool) { n.update(func() { n.out.pause(paused) }) }

// Select implements frontend.Selector.
func (n *connection) Select(d broker.Delivery, lifetime int64) (done bool) {
	n.update(func() { done = n.out.offer(&d, lifetime) })
	return done
}

// Deliver implements frontend.Handler. Select replaces it.
func (n *connection) Deliver(broker.Delivery) {}

// Cancelled implements frontend.Handler.
func (n *connection) Cancelled(c broker.Cancellation) {
	if c.Cause == broker.ReadRevoked {
		n.channel.Abort(mqtt.Errorf(mqtt.NotAuthorized, "the user may no longer read the topic or the queue of a subscription"))
	} else {
		n.channel.Abort(mqtt.Errorf(mqtt.AdministrativeAction, "the queue of a subscription was deleted"))
	}
}

// Blocked implements frontend.Handler. A client notices an alarm only by its missing acknowledgements.
func (n *connection) Blocked(string) {}

// PublishError implements frontend.ChannelHandler.
func (n *connection) PublishError(err error) error { return err }

// Failed implements frontend.ChannelHandler. No error ends only the channel.
func (n *connection) Failed(error) {}
