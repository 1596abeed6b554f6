package management

import (
	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
)

var (
	readDelayed = inVhost("read on the exchange; tag administrator for amq.default", func(c *call, s *broker.Session) error {
		if c.args[1] == defaultExchange && !c.user.Is(auth.Administrator) {
			return missingRole[auth.Administrator]
		}
		return s.PermitExchange(auth.Read, c.args[1])
	})
	deleteDelayedOptions = options{keys: []string{"key", "headers", "body", "limit", "dry_run", "next", "upto", "trash"},
		redundant: moveOptions.redundant}
)

// delayedRoutes returns the routes for delayed and scheduled messages. They are Warren extensions.
func delayedRoutes() []route {
	return []route{
		{get, "exchanges/{vhost}/{exchange}/delayed", readDelayed, (*call).peekDelayed},
		{post, "exchanges/{vhost}/{exchange}/delayed/delete",
			readDelayed.and("for each message, read on its queue, or configure on the exchange if that holds it"),
			deleteDelayedOptions.guard((*call).deleteDelayed)},
		{get, "queues/{vhost}/{queue}/scheduled", readQueue, (*call).peekScheduled},
		{post, "queues/{vhost}/{queue}/scheduled/move", readQueue.and("write on amq.default for a destination queue"),
			moveOptions.guard((*call).moveScheduled)},
	}
}

func (c *call) peekDelayed() error {
	v, x, err := c.lookupExchange()
	if err != nil {
		return err
	}
	return c.peek(v.Name, broker.Peek{Queue: x.Name, Delayed: true}, false)
}

// deleteDelayed deletes one batch of messages, and is continued like moveMessages.
func (c *call) deleteDelayed() error {
	v, x, err := c.lookupExchange()
	if err != nil {
		return err
	}
	b, err := c.body()
	if err != nil {
		return err
	}
	m := broker.Move{Queue: x.Name, Delayed: true, Target: broker.TargetNowhere}
	if err := b.selection(&m); err != nil {
		return err
	}
	return c.moveStep(v.Name, m)
}

func (c *call) peekScheduled() error {
	v, q, err := c.lookupQueue()
	if err != nil {
		return err
	}
	return c.peek(v.Name, broker.Peek{Queue: q.Name, Scheduled: true}, false)
}

func (c *call) moveScheduled() error { return c.moveFromQueue(broker.Move{Scheduled: true}) }
