package mqtt

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"math"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/mqttconvert"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

const (
	maxConnect     = 128 << 10
	maxWill        = 64 << 10
	minPacket      = 16 << 20 // a message up to this size can be refused without closing the connection
	maxAliases     = 16
	receiveMaximum = 1024 // of deliveries
	// maxUnreleased is announced as the Receive Maximum. MQTT.js ignores that, so it is high, and binds
	// only QoS 2. Backpressure bounds the other publishes.
	maxUnreleased = 4096
	window311     = 100 // unacknowledged deliveries below version 5
)

// connect handles CONNECT, and answers it unless it returns an error.
func (n *connection) connect(p *mqtt.Packet) error {
	command, err := n.negotiate(p)
	if err != nil {
		return err
	}
	login := n.credentials(p.Login)
	login.ClientID = n.client
	id, decided, refused := n.LoginMQTT(login, p.Login.User)
	if refused != nil {
		return refused
	}
	n.vhost = cmp.Or(decided.Vhost, n.vhost)
	n.turnGroup = frontend.TurnGroup(n.vhost, id)
	n.dotsSeparate = n.server.config.Dots == "separator" || n.server.config.Dots == "" && decided.RabbitMQDefaults
	if p.Login.Will != nil && (n.dotsSeparate || n.server.config.NoRetained) {
		n.adapt(p)
		if command, err = n.negotiate(p); err != nil {
			return err
		}
	}
	keepAlive := p.Login.KeepAlive
	if limit := uint16(min(n.server.config.MaxKeepAlive/time.Second, math.MaxUint16)); limit > 0 && n.version == mqtt.V5 {
		keepAlive = min(cmp.Or(keepAlive, limit), limit)
	}
	defer n.takeTurn()()
	if err := n.open(id, login.Mechanism, keepAlive); err != nil {
		return err
	}
	n.channel.EnableConfirms()
	n.channel.Qos(uint32(n.out.window), true)
	upgraded := auth.AwaitLevel(n.Context(), n.server.config.FeatureLevel, fsm.LevelMQTT)
	state, err := n.channel.ChangeMQTT(n.Context(), frontend.MQTTCommand{Connect: command})
	if err != nil && !upgraded {
		return mqtt.Errorf(mqtt.ServerUnavailable, "MQTT is served once every node is upgraded: %v", err)
	}
	if err == nil {
		err = n.resume(state)
	}
	if err != nil {
		_ = n.disconnect(&mqtt.Packet{}) // a refused client leaves no will
		return err
	}
	maxPacket := uint32(min(max(n.server.config.MaxMessage, minPacket)+fsm.MaxInlineBody, largestPacket))
	if limit := n.server.config.MaxPacket; limit > 0 {
		maxPacket = uint32(min(int(maxPacket), limit))
	}
	properties := mqtt.Properties(nil).WithUint(mqtt.SessionExpiry, n.expiry).WithUint(mqtt.ReceiveMaximum, maxUnreleased).
		WithUint(mqtt.MaximumPacketSize, maxPacket).WithUint(mqtt.TopicAliasMaximum, maxAliases)
	if keepAlive != p.Login.KeepAlive {
		properties = properties.WithUint(mqtt.ServerKeepAlive, uint32(keepAlive))
	}
	if p.Login.ClientID == "" {
		properties = properties.WithText(mqtt.AssignedClientID, n.client)
	}
	n.send(&mqtt.Packet{Type: mqtt.Connack, SessionPresent: state.Resumed && n.version != mqtt.V31,
		Message: mqtt.Message{Properties: properties}})
	n.connected, n.reader.MaxPacket = true, int(maxPacket)
	n.FinishHandshake(time.Duration(keepAlive) * time.Second * 3 / 2)
	n.update(func() {
		n.in.resume(state.Inbound)
		n.out.resume(state)
	})
	for _, x := range state.Subscriptions {
		n.subscribeToStatus(x, false)
	}
	if !n.upgraded {
		n.Go(n.awaitUpgrade)
	}
	return nil
}

// negotiate applies the settings of a CONNECT, and returns its command.
func (n *connection) negotiate(p *mqtt.Packet) (c *fsm.ConnectMQTT, err error) {
	get := func(id mqtt.Property, otherwise uint32) uint32 {
		if value, ok := p.Properties.Uint(id); ok {
			return value
		}
		return otherwise
	}
	l := p.Login
	n.bridge = l.Bridge
	n.client = cmp.Or(l.ClientID, n.client, "warren-"+rand.Text()[:16])
	n.maxPacket, n.explains = int(min(get(mqtt.MaximumPacketSize, largestPacket), largestPacket)), get(mqtt.RequestProblemInfo, 1) == 1
	prefetch := min(max(n.server.config.Prefetch, 0), receiveMaximum)
	n.out.client, n.out.window = n.client, cmp.Or(prefetch, window311)
	if n.version == mqtt.V5 {
		n.Protocol, n.out.window = protocols.MQTT5, min(int(get(mqtt.ReceiveMaximum, receiveMaximum)), cmp.Or(prefetch, receiveMaximum))
		n.expiry = n.server.limitExpiry(get(mqtt.SessionExpiry, 0))
	} else if !l.CleanStart {
		n.expiry = n.server.limitExpiry(math.MaxUint32)
	}
	c = &fsm.ConnectMQTT{Clean: l.CleanStart, Expiry: n.expiry}
	switch _, enhanced := p.Properties.Bytes(mqtt.AuthMethod); {
	case enhanced:
		return nil, mqtt.Errorf(mqtt.BadAuthMethod, "enhanced authentication is not supported; send a password or a token")
	case !topic.ValidClient(n.client) || hasLineBreak(n.client):
		return nil, mqtt.Errorf(mqtt.InvalidClientID, "a client ID has at most %d bytes, and no line break", topic.MaxClientBytes)
	case l.ClientID == "" && !l.CleanStart && n.version != mqtt.V5:
		return nil, mqtt.Errorf(mqtt.InvalidClientID, "a persistent session needs a client ID")
	case l.Will == nil:
		return c, nil
	case len(l.Will.Properties)+len(l.Will.Payload) > maxWill:
		return nil, mqtt.Errorf(mqtt.QuotaExceeded, "a will has at most %d bytes, including its properties", maxWill)
	}
	w := l.Will
	n.hasWill, c.Will = true, fsm.MQTTWill{Topic: w.Topic, Body: bytes.Clone(w.Payload), Retain: w.Retain}
	c.Will.Delay, _ = w.Properties.Uint(mqtt.WillDelay)
	if err = n.checkMessage(w, len(w.Payload)); err == nil {
		c.Will.Properties, err = mqttconvert.Store(nil, w, n.client, 0)
	}
	return c, err
}

func (s *Server) limitExpiry(seconds uint32) uint32 {
	return uint32(min(time.Duration(seconds), s.config.MaxSessionExpiry/time.Second))
}

// credentials returns the client's login, and sets its vhost. The leader may select another one.
func (n *connection) credentials(l *mqtt.Login) auth.Login {
	defaults := n.Defaults()
	vhost, user := defaults.VhostName(), l.User
	if prefix, name, ok := strings.CutLast(l.User, ":"); ok {
		vhost, user = cmp.Or(prefix, vhost), name
	}
	n.vhost = vhost[:min(len(vhost), fsm.MaxNameBytes+1)]
	if l.User != "" || l.Password != "" { // RabbitMQ does not complete partial credentials
		defaults = frontend.Defaults{}
	}
	return n.PasswordOrCertificate(user, l.Password, defaults)
}

// open opens the connection's session and channel.
func (n *connection) open(id *auth.Identity, mechanism string, keepAlive uint16) (err error) {
	client := broker.Client{Name: n.client, Mechanism: mechanism, Heartbeat: time.Duration(keepAlive) * time.Second}
	client.Properties, _ = amqp091.AppendField(nil, frontend.ClientIDProperty, n.client) // a string cannot fail
	if n.session, err = n.Open(id, client, n.vhost, n); err != nil {
		return openError(err, n.vhost, id.Name)
	}
	n.channel, err = n.session.OpenChannel(1, n)
	return err
}

// disconnect handles DISCONNECT. It overtakes queued publishes, because the client may already be
// connecting again, which would publish its will.
func (n *connection) disconnect(p *mqtt.Packet) error {
	c := fsm.DisconnectMQTT{Expiry: n.expiry, KeepWill: p.Reason != mqtt.Success}
	if expiry, ok := p.Properties.Uint(mqtt.SessionExpiry); ok {
		if expiry > 0 && n.expiry == 0 {
			return mqtt.Errorf(mqtt.ProtocolError, "DISCONNECT sets a session expiry, but CONNECT had none")
		}
		c.Expiry = n.server.limitExpiry(expiry)
	}
	n.pause(true)
	n.session.Flush()
	if c.Expiry != n.expiry || n.hasWill && !c.KeepWill {
		// A failed write must not cancel the command. It fails only if the session has ended.
		_, _ = n.channel.ChangeMQTT(context.WithoutCancel(n.Context()), frontend.MQTTCommand{Disconnect: &c})
	}
	return errDisconnected
}

func (n *connection) takeTurn() (done func()) {
	return n.server.front.TakeTurn(n.Context(), n.turnGroup)
}

// hasLineBreak finds text that may not be part of a queue's name, which the API and definitions refuse.
func hasLineBreak(text string) bool { return strings.ContainsAny(text, "\r\n") }
