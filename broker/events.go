package broker

import (
	"strings"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/leader/events"
	"github.com/warrenmq/warren/fsm"
)

// This file reports the events about clients. The state machine reports all changes of replicated
// state.

func (s *Session) eventConnection() events.Connection {
	c := &s.Client
	return events.Connection{
		Endpoints: events.Endpoints{Peer: c.Peer, Local: c.Local, Protocol: c.Protocol,
			Mechanism: c.Mechanism, TLS: c.TLS != ""},
		ID: s.ID, Node: c.Node, User: c.User, Vhost: s.Vhost.Name, ProvidedName: c.Name, TLSVersion: c.TLS,
		Cipher: c.Cipher, Properties: c.Properties, ChannelMax: c.ChannelMax, FrameMax: c.FrameMax,
		Heartbeat: c.Heartbeat, Connected: s.Connected}
}

// reports returns whether an event about the session, or one of its channels or consumers, is
// wanted.
func (s *Session) reports(kind fsm.EventKind) bool {
	return s.leadership.events.Wants(kind) && !(s.resuming.Load() &&
		(kind == fsm.EventConnectionCreated || kind == fsm.EventChannelCreated || kind == fsm.EventConsumerCreated))
}

// reportConnection reports an event about the session, if it counts as a connection.
func (s *Session) reportConnection(kind fsm.EventKind) {
	if s.reports(kind) && !s.operator {
		s.leadership.events.Connection(kind, s.eventConnection())
	}
}

// reportChannel reports an event about a channel of a connection.
func (s *Session) reportChannel(kind fsm.EventKind, number uint32) {
	if s.reports(kind) && !s.operator {
		s.leadership.events.Channel(kind, s.eventConnection(), number)
	}
}

// report reports an event about a consumer that has joined its queue. The caller holds the
// channel's mu.
func (c *consumer) report(kind fsm.EventKind) {
	s := c.channel.session
	if p := s.leadership.events; s.reports(kind) && c.joined {
		p.Consumer(kind, s.eventConnection(), events.Consumer{Channel: c.channel.ID, Tag: c.tag,
			Queue: c.Dispatcher.Queue().Name, AutoAck: c.AutoAck, Exclusive: c.Exclusive,
			Prefetch: c.Prefetch, Arguments: c.arguments})
	}
}

// reportJoined reports a consumer that has just joined its queue, and its end if it was removed
// during the join. The caller holds the channel's mu.
func (c *consumer) reportJoined() {
	c.report(fsm.EventConsumerCreated)
	if c.channel.consumers.Get(c.tag) != c {
		c.report(fsm.EventConsumerDeleted)
	}
}

// reportLogin reports a login that the leader has checked. Where every request is a login, only
// those with wrong credentials are reported.
func (b *Broker) reportLogin(login *auth.Login, id *auth.Identity, failure *auth.LoginError) {
	l, perRequest := b.serving(), protocols.Named(login.Protocol).LogsInPerRequest()
	switch {
	case l == nil:
	case failure == nil:
		if !perRequest && l.events.Wants(fsm.EventLoginSucceeded) {
			l.events.Login(fsm.EventLoginSucceeded, login, id.Name)
		}
	case failure.Outcome == auth.Refused && !(perRequest && login.Method == auth.Anonymously):
		// The name is cloned because it may share its memory with the password.
		l.events.Login(fsm.EventLoginFailed, login, strings.Clone(login.ClaimedUser()))
	}
}
