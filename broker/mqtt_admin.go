package broker

import (
	"context"
	"log/slog"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/stats/listing"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

// ListMQTTSessions lists the MQTT sessions of a vhost by client ID.
func (i *Inspection) ListMQTTSessions(v fsm.VhostInfo) fsm.Listing[fsm.MQTTSessionInfo] {
	return listing.Map(i.machine.MQTTSessions(i.contents(v), nil), i.sessionInRealTime)
}

// MQTTSession returns the session of a client ID.
func (i *Inspection) MQTTSession(v fsm.VhostInfo, client string) (fsm.MQTTSessionInfo, bool) {
	s, found := i.machine.MQTTSession(i.contents(v), client)
	return i.sessionInRealTime(s), found
}

func (i *Inspection) sessionInRealTime(s fsm.MQTTSessionInfo) fsm.MQTTSessionInfo {
	s.Since, s.Ends = i.machine.RealTime(s.Since), i.machine.RealTime(s.Ends)
	return s
}

func retainedInRealTime(machine *fsm.Machine, m fsm.RetainedMessage) fsm.RetainedMessage {
	m.Stored, m.Expires = machine.RealTime(m.Stored), machine.RealTime(m.Expires)
	return m
}

// ListRetained lists the retained messages of a vhost by topic. The viewer may be shown their
// contents only through Session.Retained.
func (i *Inspection) ListRetained(v fsm.VhostInfo) fsm.Listing[fsm.RetainedMessage] {
	return listing.Map(i.machine.RetainedMessages(i.contents(v), nil),
		func(m fsm.RetainedMessage) fsm.RetainedMessage { return retainedInRealTime(i.machine, m) })
}

// DeleteMQTTSession closes a client's connection, publishes its will, and deletes its session and
// queue. It needs the configure permission on that queue, even if there is none yet, and on those of
// the session's shared subscriptions.
func (s *Session) DeleteMQTTSession(ctx context.Context, client string) (err error) {
	defer s.permit.Audit("mqtt-session.delete", &err, slog.String("vhost", s.Vhost.Name), slog.String("name", client))
	if err := s.permit.Queue(auth.Configure, topic.SessionQueue(client)); err != nil {
		return err
	}
	info, found := s.machine.MQTTSession(s.Vhost.Number, client)
	if !found {
		return errorf(fsm.NotFound, "NOT_FOUND - no MQTT session '%s' in vhost '%s'", client, s.Vhost.Name)
	}
	if err := s.permit.MQTTSession(&info, false); err != nil {
		return err
	}
	r, err := s.submissions.Call(ctx, fsm.DeleteMQTTSession{Vhost: s.Vhost.Number, Client: client})
	s.leadership.sweeper.LogRefusedWill(client, r)
	return err
}

// Retained returns the retained message of an MQTT topic, if the user may read that topic.
func (s *Session) Retained(name string) (fsm.RetainedMessage, error) {
	return s.findRetained(auth.Read, name)
}

// DeleteRetained deletes the retained message of an MQTT topic, if the user may publish to that
// topic. Subscribers receive nothing.
func (s *Session) DeleteRetained(ctx context.Context, name string) (err error) {
	defer s.permit.Audit("mqtt-retained.delete", &err, slog.String("vhost", s.Vhost.Name), slog.String("name", name))
	if _, err = s.findRetained(auth.Write, name); err == nil {
		_, err = s.submissions.Call(ctx, fsm.DeleteRetained{Vhost: s.Vhost.Number, Topic: name})
	}
	return err
}

func (s *Session) findRetained(p auth.Permission, name string) (fsm.RetainedMessage, error) {
	if err := s.permit.Exchange(p, topic.Exchange); err != nil {
		return fsm.RetainedMessage{}, err
	}
	if err := s.permit.Topic(p, topic.Exchange, topic.Key(name)); err != nil {
		return fsm.RetainedMessage{}, err
	}
	m, found := s.machine.RetainedMessage(s.Vhost.Number, name)
	if !found {
		return m, errorf(fsm.NotFound, "NOT_FOUND - no retained message for topic '%s' in vhost '%s'", name, s.Vhost.Name)
	}
	return retainedInRealTime(s.machine, m), nil
}
