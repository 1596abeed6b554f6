package broker

import (
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/internode/link"
)

// announceLogin passes a change of this node's auth.OpenLogins to the others, if it is the leader.
func (b *Broker) announceLogin(c *auth.LoginChange) {
	if l := b.current.Load(); l != nil && l.context.Err() == nil {
		for _, k := range l.links.currentLinks() {
			k.sendLogin(c)
		}
	}
}

// sendLogin skips the leader's own holder, which shares its auth.OpenLogins.
func (k *memberLink) sendLogin(c *auth.LoginChange) {
	if k.stream != nil {
		k.holder.Event(0, &link.Event{Kind: link.OpenLogin, Login: c})
	}
}

// keepLogin lets a session that is still open log in again during an outage of its login's provider.
func (s *Session) keepLogin() {
	select {
	case <-s.ended:
	default:
		if !s.operator {
			s.control.open.Keep(s.permit.Identity())
		}
	}
}

// shareDecisions gives the holder the web service's answers to the leader's questions about a session.
// The holder reports them to the next leader, which passes them as earlier.
func (a *attachment) shareDecisions(id *auth.Identity, earlier []byte) {
	if d := auth.DecisionsOf(id); d != nil {
		d.Apply(earlier)
		d.Watch(func(encoded []byte) { a.event(&link.Event{Kind: link.Decided, Decisions: encoded}) })
	}
}
