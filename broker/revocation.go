package broker

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// maxInlineRevocation is how long checking consumers may delay the results of all clients.
const maxInlineRevocation = 10 * time.Millisecond

// revokeUnreadable cancels the consumers of queues that the user may no longer read. It returns false
// if the deadline, which may be zero, passed first.
func (s *Session) revokeUnreadable(notify bool, deadline time.Time) bool {
	if s.consumers.Load() == 0 {
		return true
	}
	for _, ch := range s.listChannels() {
		for _, c := range ch.joinedConsumers() {
			// One MQTT consumer may have thousands of filters.
			if !deadline.IsZero() && (s.mqttID != "" || time.Now().After(deadline)) || s.leadership.context.Err() != nil {
				return false
			}
			if !c.mayRead() {
				ch.revoke(c, notify)
			}
		}
	}
	return true
}

// revokeLater checks the sessions' consumers in the background, after those of earlier calls.
func (l *leadership) revokeLater(sessions []*Session) {
	done := make(chan struct{})
	previous := l.revoked.Swap(&done)
	l.start(func() {
		defer close(done)
		defer l.revoked.CompareAndSwap(&done, nil)
		if previous != nil {
			<-*previous
		}
		for _, s := range sessions {
			s.revokeUnreadable(true, time.Time{})
		}
	})
}

// awaitRevocations waits for the calls of revokeLater so far. A later leader checks every consumer itself.
func (l *leadership) awaitRevocations(ctx context.Context) error {
	if done := l.revoked.Load(); done != nil {
		select {
		case <-*done:
		case <-l.context.Done():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// checkAdopted cancels the resumed consumers that may no longer read their queues, and undoes one
// Suspend for each consumer. Patterns can be slow, so it does not compete with the takeover.
func (l *leadership) checkAdopted(consumers []*consumer) {
	select {
	case <-l.links.serving:
	case <-l.context.Done():
	}
	for _, c := range consumers {
		if l.context.Err() != nil {
			return
		}
		if !c.mayRead() {
			c.channel.revoke(c, true)
		}
		c.Dispatcher.Resume()
	}
}

func (c *consumer) mayRead() bool {
	s := c.channel.session
	if s.permit.UsesService() { // the answer at its start stands
		return true
	}
	if s.mqttID != "" {
		return s.permit.MayReadTopics(link.ParentTag(c.tag))
	}
	queue := c.Dispatcher.Queue().Name
	if _, subscribes := amqp091.Table(c.arguments).Lookup(link.SubscriptionArgument); subscribes && s.Client.protocol().SubscribesToExchanges() {
		bindings := s.machine.ListBindingsTo(s.Vhost.Number, fsm.ToQueue, queue)
		for b := range bindings.Range(0, min(bindings.Len(), 2)) { // one for each reading of the address
			if s.permit.BindingSource(b.Source, b.Key) != nil {
				return false
			}
		}
	}
	return s.permit.Access().Allows(auth.Read, queue)
}

func (ch *Channel) joinedConsumers() (list []*consumer) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	for c := range ch.consumers.Values() {
		if c.joined {
			list = append(list, c)
		}
	}
	return list
}

// revoke cancels a consumer that has lost its permission. Its deliveries can still be settled.
func (ch *Channel) revoke(c *consumer, notify bool) {
	if !ch.dropConsumer(c) {
		return
	}
	ch.session.leave(c)
	if notify {
		ch.notifyCancelled(c, Cancellation{Cause: ReadRevoked})
	}
}
