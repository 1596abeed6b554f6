package amqp

import (
	"fmt"
	"math"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// The product and version announced in connection.start. Clients use them to choose table
// encodings, prefetch semantics and features, so they name the broker that Warren imitates. The
// platform and information properties identify Warren.
const (
	compatibleProduct = "RabbitMQ"
	compatibleVersion = "3.13.7"
)

// clientInfo holds the identity and capabilities that a client announced in the handshake.
type clientInfo struct {
	identity           *auth.Identity
	mechanism          string
	name               string
	properties         []byte // client properties, as an encoded field table
	cancelNotify       bool   // the client accepts basic.cancel from the server
	isPyAMQP           bool   // the client library is that of Celery
	blockedNotify      bool   // the client accepts connection.blocked
	loginFailureNotify bool   // the client accepts connection.close after a failed login
	reservedHeaders    bool   // the client forwards messages, and needs their reserved headers
	unseenDeliveries   bool   // the client announced reserved.UnseenCapability
}

// handshake runs the AMQP handshake up to connection.open-ok. It returns nil if the connection is
// open, and otherwise how to close it.
func (n *connection) handshake() *closure {
	header, err := n.reader.ReadPreface()
	if err != nil {
		return disconnected
	}
	minor, ok := checkProtocolHeader(header)
	if !ok {
		n.CountRefusal()
		n.server.protocolWarning.Info(n.server.log, "rejected connection: protocol header is not AMQP 0-9-1", "peer", n.Peer(), "header", fmt.Sprintf("%q", header[:]))
		n.Out.Append(func(b []byte) []byte { return append(b, amqp091.ProtocolHeader[:]...) })
		return &closure{delay: time.Millisecond}
	}
	n.send(0, n.startMethod(minor))
	for _, step := range []func(id amqp091.MethodID, args []byte) *closure{n.login, n.tune, n.open} {
		id, args, err := n.readHandshakeMethod()
		if err != nil {
			return n.closureFor(err)
		}
		if e := step(id, args); e != nil {
			return e
		}
	}
	n.FinishHandshake(frontend.SilentPeriods * n.heartbeat)
	return nil
}

// checkProtocolHeader reports whether a protocol header is supported and returns the minor version
// to announce. The AMQP 0-9 header is treated as 0-9-1.
func checkProtocolHeader(header [8]byte) (minor byte, ok bool) {
	switch header {
	case amqp091.ProtocolHeader:
		return 9, true
	case [8]byte{'A', 'M', 'Q', 'P', 1, 1, 0, 9}:
		return 9, true
	}
	return 0, false
}

// startMethod builds connection.start.
func (n *connection) startMethod(minor byte) *amqp091.ConnectionStart {
	c := &n.server.config
	properties := amqp091.Map{
		"capabilities": amqp091.Map{"publisher_confirms": true, "exchange_exchange_bindings": true, "basic.nack": true,
			"consumer_cancel_notify": true, "connection.blocked": true, "consumer_priorities": true,
			"authentication_failure_close": true, "per_consumer_qos": true, "direct_reply_to": true},
		"product": compatibleProduct, "version": compatibleVersion, "platform": "Warren " + c.Version, "copyright": "The Warren authors",
		"information": "This is Warren, which behaves as RabbitMQ " + compatibleVersion + " does",
	}
	if c.ClusterName != nil {
		properties["cluster_name"] = c.ClusterName()
	}
	table, err := amqp091.AppendMap(nil, properties)
	if err != nil { // for example, a cluster name that cannot be encoded
		n.server.log.Error("failed to encode AMQP server properties; sending none", "error", err)
	}
	return &amqp091.ConnectionStart{VersionMinor: minor, ServerProperties: table, Mechanisms: n.mechanisms(), Locales: "en_US"}
}

// readHandshakeMethod reads the next frame other than a heartbeat. It returns ID 0 unless that
// frame is a method on channel 0.
func (n *connection) readHandshakeMethod() (id amqp091.MethodID, args []byte, err error) {
	for {
		f, err := n.reader.Next()
		switch {
		case err != nil:
			return 0, nil, err
		case f.Type == amqp091.FrameHeartbeat:
			continue
		case f.Type != amqp091.FrameMethod || f.Channel != 0:
			return 0, nil, n.reader.Skip()
		}
		payload, err := n.reader.Payload()
		if err != nil {
			return 0, nil, err
		}
		return amqp091.SplitMethod(payload)
	}
}

// rejectUnexpected logs an unexpected handshake frame. Its result tells the caller to close the
// socket after a delay, without a reply.
func (n *connection) rejectUnexpected(id amqp091.MethodID, state string) *closure {
	n.CountRefusal()
	n.server.handshakeWarning.Warn(n.server.log, "rejected AMQP connection: unexpected frame during handshake", "peer", n.Peer(), "state", state, "method", id.String())
	return &closure{delay: rejectDelay}
}

// tune handles connection.tune-ok: it validates and applies the negotiated limits.
func (n *connection) tune(id amqp091.MethodID, args []byte) *closure {
	var m amqp091.ConnectionTuneOk
	if id != m.ID() {
		return n.rejectUnexpected(id, "tuning")
	}
	if err := m.Decode(args); err != nil {
		return n.closureFor(err)
	}
	c := &n.server.config
	if m.ChannelMax == 0 && c.ChannelMax == math.MaxUint16 { // both mean no limit
		m.ChannelMax = c.ChannelMax
	}
	problem := checkNegotiated("frame_max", uint64(m.FrameMax), minFrameMax, uint64(c.FrameMax))
	if problem == "" {
		problem = checkNegotiated("channel_max", uint64(m.ChannelMax), 1, uint64(c.ChannelMax))
	}
	if problem != "" {
		return &closure{exception: amqp091.Errorf(amqp091.NotAllowed, amqp091.ConnectionTuneID, "%s", problem)}
	}
	n.frameMax, n.channelMax = m.FrameMax, int(m.ChannelMax)
	n.reader.SetFrameMax(m.FrameMax)
	n.heartbeat = time.Duration(m.Heartbeat) * time.Second
	if n.heartbeat > 0 {
		n.Out.Beat(n.heartbeat/2, func() { n.Out.Append(amqp091.AppendHeartbeat) })
	}
	return nil
}

// checkNegotiated returns RabbitMQ's error text if a negotiated value is out of range, or "" if the
// value is valid.
func checkNegotiated(field string, value, low, high uint64) string {
	switch {
	case value == 0 && field == "channel_max":
		return fmt.Sprintf("negotiated %s = 0 (no limit) is higher than the maximum allowed value (%d)", field, high)
	case value == 0: // 0 means unlimited for frame_max too
		return fmt.Sprintf("negotiated %s = 0 is higher than the maximum allowed value (%d)", field, high)
	case value < low:
		return fmt.Sprintf("negotiated %s = %d is lower than the minimum allowed value (%d)", field, value, low)
	case value > high:
		return fmt.Sprintf("negotiated %s = %d is higher than the maximum allowed value (%d)", field, value, high)
	}
	return ""
}

// open handles connection.open and starts the broker session.
func (n *connection) open(id amqp091.MethodID, args []byte) *closure {
	var m amqp091.ConnectionOpen
	switch id {
	case m.ID():
	case amqp091.ConnectionCloseID:
		return &closure{byClient: true}
	case 0:
		return n.rejectUnexpected(id, "opening")
	default:
		return &closure{exception: amqp091.Errorf(amqp091.ChannelError, id, "unexpected method in connection state opening")}
	}
	if err := m.Decode(args); err != nil {
		return n.closureFor(err)
	}
	c := broker.Client{Name: n.peer.name, Mechanism: n.peer.mechanism, Properties: n.peer.properties,
		ChannelMax: uint16(n.channelMax), FrameMax: n.frameMax, Heartbeat: n.heartbeat}
	s, err := n.Open(n.peer.identity, c, m.VirtualHost, n)
	if err != nil {
		return &closure{exception: exceptionOf(err, id)}
	}
	n.session = s
	n.send(0, &amqp091.ConnectionOpenOk{})
	return nil
}

// parseProperties extracts the connection name and capabilities from the client properties.
func (c *clientInfo) parseProperties(properties amqp091.Table) {
	c.properties = properties
	if v, ok := properties.Lookup("connection_name"); ok {
		if name, ok := v.Text(); ok {
			c.name = amqp091.ShortText(string(name))
		}
	}
	v, _ := properties.Lookup("product")
	product, _ := v.Text()
	c.isPyAMQP = string(product) == "py-amqp"
	v, _ = properties.Lookup("capabilities")
	capabilities, _ := v.Table()
	supports := func(name string) bool {
		v, _ := capabilities.Lookup(name)
		yes, _ := v.Bool()
		return yes
	}
	c.cancelNotify, c.blockedNotify = supports("consumer_cancel_notify"), supports("connection.blocked")
	c.loginFailureNotify = supports("authentication_failure_close")
	c.reservedHeaders, c.unseenDeliveries = supports(reserved.Capability), supports(reserved.UnseenCapability)
}
