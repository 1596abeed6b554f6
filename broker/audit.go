package broker

import (
	"log/slog"

	"github.com/warrenmq/warren/broker/internal/auth"
)

func (s *Session) actor() auth.Actor {
	return auth.Actor{User: s.Client.User, Peer: s.Client.Peer, Protocol: s.Client.Protocol}
}

// audit logs an administrative action of the session's user. It takes the error by reference so that
// it can be deferred.
func (s *Session) audit(action string, err *error, details ...slog.Attr) {
	if !s.rights.identity.Load().IsEmbedded() {
		s.control.audit.Action(action, s.actor(), *err, details...)
	}
}

// auditRemoval logs the deletion of a queue, an exchange or a queue's messages, unless the
// clients of the protocol do that routinely.
func (s *Session) auditRemoval(action, name string, err *error) {
	if s.Client.protocol().AuditsDeletions() {
		s.audit(action, err, slog.String("vhost", s.Vhost.Name), slog.String("name", name))
	}
}

func (s *Session) auditPolicy(verb string, operator bool, name string, err *error) {
	kind := "policy."
	if operator {
		kind = "operator-policy."
	}
	s.audit(kind+verb, err, slog.String("vhost", s.Vhost.Name), slog.String("name", name))
}

// auditMove logs one step of a move. moved is nil if the step failed before it began.
func (s *Session) auditMove(m *Move, moved *Moved, err error) {
	action, count := "messages.move", uint64(0)
	switch m.Target {
	case TargetFirstQueue, TargetFirstExchange:
		action = "messages.redrive"
	case TargetNowhere, TargetCorruptNowhere:
		action = "messages.delete"
	}
	if moved != nil {
		count = moved.Moved
	}
	s.audit(action, &err, slog.String("vhost", s.Vhost.Name), slog.String("name", m.Queue),
		slog.String("to", m.To), slog.Uint64("messages", count))
}
