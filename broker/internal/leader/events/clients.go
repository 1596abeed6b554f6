package events

import (
	"cmp"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Endpoints describes the socket of a client.
type Endpoints struct {
	Peer, Local string // HOST:PORT
	Protocol    string
	Mechanism   string
	TLS         bool
}

// label returns the connection's name in the management API.
func (e *Endpoints) label() string { return e.Peer + " -> " + e.Local }

func (e *Endpoints) headers() amqp091.Map {
	h := amqp091.Map{"protocol": protocols.EventName(e.Protocol), "auth_mechanism": e.Mechanism, "ssl": e.TLS}
	h["host"], h["port"] = splitAddress(e.Local)
	h["peer_host"], h["peer_port"] = splitAddress(e.Peer)
	return h
}

// Connection describes a client connection.
type Connection struct {
	Endpoints
	ID                 fsm.Session
	Node               string // the ID of the node that holds it; "" stands for the leader
	User, Vhost        string
	ProvidedName       string
	TLSVersion, Cipher string
	Properties         []byte // a field table without its length prefix; not modified afterwards
	ChannelMax         uint16
	FrameMax           uint32
	Heartbeat          time.Duration
	Connected          time.Time
}

// Consumer describes a consumer.
type Consumer struct {
	Channel            uint32
	Tag, Queue         string
	AutoAck, Exclusive bool
	Prefetch           uint32
	Arguments          []byte // a field table without its length prefix; not modified afterwards
}

// connectionID and channelID take the place of RabbitMQ's process IDs.
func connectionID(s fsm.Session) string { return fmt.Sprintf("<%d.%d>", s.Term, s.Number) }

func channelID(s fsm.Session, number uint32) string {
	return fmt.Sprintf("<%d.%d.%d>", s.Term, s.Number, number)
}

// Connection reports that a connection was created or closed.
func (p *Publisher) Connection(kind fsm.EventKind, c Connection) {
	p.add(kind, len(c.Properties)+len(c.ProvidedName), func() amqp091.Map {
		h := c.headers()
		h["name"], h["pid"], h["type"] = c.label(), connectionID(c.ID), "network"
		h["node"] = p.env.NodeName(cmp.Or(c.Node, p.env.NodeID))
		h["user"], h[actorHeader], h["vhost"] = c.User, c.User, c.Vhost
		h["ssl_protocol"], h["ssl_cipher"] = c.TLSVersion, c.Cipher
		h["channel_max"], h["frame_max"] = int64(c.ChannelMax), int64(c.FrameMax)
		h["timeout"], h["connected_at"] = int64(c.Heartbeat/time.Second), c.Connected.UnixMilli()
		h["client_properties"] = terms(c.Properties)
		if c.ProvidedName != "" {
			h["user_provided_name"] = clip(c.ProvidedName)
		}
		return h
	})
}

// Channel reports that a channel was created or closed.
func (p *Publisher) Channel(kind fsm.EventKind, c Connection, number uint32) {
	c.Properties, c.ProvidedName = nil, "" // the buffer must not retain them
	p.add(kind, 0, func() amqp091.Map {
		return amqp091.Map{"name": fmt.Sprintf("%s (%d)", c.label(), number), "number": int64(number),
			"pid": channelID(c.ID, number), "connection": connectionID(c.ID),
			"user": c.User, actorHeader: c.User, "vhost": c.Vhost}
	})
}

// Consumer reports that a consumer was created or deleted.
func (p *Publisher) Consumer(kind fsm.EventKind, of Connection, c Consumer) {
	id, user, vhost := of.ID, of.User, of.Vhost
	p.add(kind, len(c.Arguments), func() amqp091.Map {
		return amqp091.Map{"consumer_tag": c.Tag, "queue": c.Queue, "channel": channelID(id, c.Channel),
			"ack_required": !c.AutoAck, "exclusive": c.Exclusive, "prefetch_count": int64(c.Prefetch),
			"arguments": terms(c.Arguments), actorHeader: user, "vhost": vhost}
	})
}

// Login reports a login whose credentials were checked. user must not be a secret.
func (p *Publisher) Login(kind fsm.EventKind, l *auth.Login, user string) {
	e := Endpoints{Peer: l.Peer, Local: l.Local, Protocol: l.Protocol, Mechanism: l.Mechanism, TLS: l.TLS}
	p.add(kind, 0, func() amqp091.Map {
		h := e.headers()
		h["name"], h["connection_name"], h["connection_type"] = user, e.label(), "network"
		if kind == fsm.EventLoginFailed {
			h["error"] = "login was refused; the audit log has the reason"
		}
		return h
	})
}
