package broker

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
)

// grantAccess sets the permissions of a new session. It fails if the user may not open it.
func (s *Session) grantAccess(id *auth.Identity) error {
	user, err := s.control.verifiedPrincipal(id)
	if err != nil {
		return err
	}
	if refusal := s.permit.Grant(id, user); refusal != nil {
		err := errorf(fsm.NotAllowed, "NOT_ALLOWED - %v", refusal)
		s.control.audit.Refusal(s.permit.Actor, auth.WithScopes(err, id))
		return err
	}
	return nil
}

// accessChanged refreshes the sessions of the named users, and with those of guest the anonymous
// ones. It delays the results of all clients, so it leaves other sessions alone.
func (l *leadership) accessChanged(users []string) {
	l.control.changes.Add(1)
	l.notifyParameters()
	changed := make(map[string]bool, len(users)+1)
	for _, name := range users {
		changed[name] = true
	}
	changed[""] = changed[auth.Guest]
	shadowed := auth.ShadowedBy(users)
	var affected []*Session
	l.mu.Lock()
	for _, s := range l.sessions {
		if changed[s.Client.User] || shadowed(s.permit.Identity()) {
			affected = append(affected, s)
		}
	}
	l.mu.Unlock()
	deadline := time.Now().Add(maxInlineRevocation)
	if affected = slices.DeleteFunc(affected, func(s *Session) bool { return s.refreshAccess(deadline) }); len(affected) > 0 {
		l.revokeLater(affected)
	}
}

// forgetAnswers makes every node ask the provider of a user's logins again. A client whose connection an
// operator closes would otherwise return with the rights that it has just lost.
func (l *leadership) forgetAnswers(user string) {
	if l.control.open != nil {
		auth.Service(l.control.users).Forget(user)
		l.control.open.Forget(user)
		l.links.broadcast(&link.Event{Kind: link.Forget, Reason: user})
	}
}

// refreshAccess applies the user's current permissions. It cancels the consumers of queues that the
// user may no longer read, and ends the session if the user may no longer have it. The
// deadline and the result are those of revokeUnreadable.
func (s *Session) refreshAccess(deadline time.Time) bool {
	if s.permit.Identity().IsEmbedded() {
		return true
	}
	staying := s.permit.Refresh()
	if !staying {
		deadline = time.Time{} // no pattern runs
	}
	defer s.endIfLost()
	if staying && s.readsLocally() { // only its node knows its publishers
		s.attachment.event(&link.Event{Kind: link.AccessChanged})
	}
	return s.revokeUnreadable(staying, deadline)
}

// endIfLost ends a session whose user has lost access to it, unless a response is pending.
func (s *Session) endIfLost() {
	reason := s.permit.Lost()
	if reason == "" || s.operator {
		return
	}
	select {
	case <-s.ended:
	default:
		s.log.Info("closing connection", "connection", s.Name(), "peer", s.Client.Peer, "reason", reason)
		s.end(reason)
	}
}

// Answering calls respond, which runs a request and sends its response. If the user loses access
// meanwhile, as by deleting itself, further requests are refused at once, but the session ends only
// after respond has returned.
func (s *Session) Answering(respond func()) {
	s.permit.CountAnswers(1)
	respond()
	s.permit.CountAnswers(-1)
	s.endIfLost()
}

// checkExpiry ends the session if its token has expired.
func (s *Session) checkExpiry() {
	if id := s.permit.Identity(); auth.HasToken(id) && id.Expired(time.Now()) {
		s.refreshAccess(time.Time{})
	}
}

// UpdateSecret replaces the session's token with another one for the same user, whose permissions
// and expiry then apply. It fails with NotAllowed if that token is refused. It does nothing for a
// session that did not log in with a token, nor for an AMQP session whose new token cannot be checked
// now.
func (s *Session) UpdateSecret(ctx context.Context, secret string) error {
	if !auth.HasToken(s.permit.Identity()) {
		return nil
	}
	id, failure := s.control.authenticate(ctx, auth.Login{Method: auth.ByToken, User: s.Client.User, Secret: secret,
		Peer: s.Client.Peer, Protocol: s.Client.Protocol, Session: auth.SessionOf(s.permit.Identity())})
	if failure != nil && failure.Outcome == auth.Unavailable && s.Client.protocol().ClosesOnRenewalError() {
		return nil // the present token is still valid
	}
	if failure != nil {
		return errorf(fsm.NotAllowed, "NOT_ALLOWED - New secret was refused: %v", failure)
	}
	if id.Name != s.Client.User {
		err := errorf(fsm.NotAllowed, "NOT_ALLOWED - New secret was refused: it is for user '%s', not '%s'",
			id.Name, s.Client.User)
		s.control.audit.Refusal(s.permit.Actor, err)
		return err
	}
	s.control.open.Drop(s.permit.Identity())
	s.permit.Renew(id)
	s.keepLogin()
	s.refreshAccess(time.Time{})
	return nil
}

// PermitPublish returns an error unless the user may publish m, and the feature level allows its
// headers. Publish, Submit and Commit refuse all their messages if one is not permitted, so a front end
// calls it to refuse a single message. It must not change the route or the properties of m afterwards.
func (s *Session) PermitPublish(m *Publication) error {
	err := s.permitPublish(m.Exchange, m.RoutingKey, m.Properties)
	m.allowedByService = err == nil && s.permit.UsesService()
	return s.traceRefusal(m, err)
}

func (s *Session) permitPublish(exchange, key string, properties []byte) error {
	err := s.permit.Publish(exchange, key, properties)
	if err == nil && s.machine.FeatureLevel() < fsm.LevelWorkQueues && convert.UsesDelayID(properties) {
		return errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - replacing or cancelling a delayed message needs "+
			"feature level %d: upgrade every node and unset --max-feature-level", fsm.LevelWorkQueues)
	}
	if err == nil {
		err = s.checkDelay(exchange, key, properties)
	}
	return err
}

// checkDelay refuses a message that its publisher means to delay, but that would be delivered at once.
// A shovel only passes on what another broker has accepted.
func (s *Session) checkDelay(exchange, key string, properties []byte) error {
	var err error
	if text := convert.MalformedDelay(properties); text != "" {
		if e, _ := s.FindExchange(exchange); e.Type == "x-delayed-message" || !s.machine.VhostSettings(s.Vhost.Number).DelayByExchange {
			err = errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - x-delay must be a whole number of milliseconds "+
				"up to ten years, such as 5000, not %.40q", text)
		}
	}
	if err == nil && s.machine.HasDueHeaders() {
		p := fsm.Publish{Vhost: s.Vhost.Number, Exchange: exchange, RoutingKey: key, Properties: properties}
		err = resultError(s.machine.CheckDueTime(&p, time.Now().UnixMilli()))
	}
	if err != nil && s.Client.publishesForOthers() {
		return nil
	}
	return err
}

// traceRefusal returns err, and shows it in traces unless it is nil.
func (s *Session) traceRefusal(m *Publication, err error) error {
	if err != nil {
		s.leadership.tracing.Refused(s.traced, m.Exchange, m.RoutingKey, m.Properties, err.Error())
	}
	return err
}

// PermitStatus is Broker.PermitStatus for the session's user.
func (s *Session) PermitStatus() error {
	return s.control.permitStatus(s.permit.Identity())
}
