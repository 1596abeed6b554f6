package stomp

import (
	"context"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
)

// Limits per connection.
const (
	maxDeclarations    = 256
	maxTemporaryQueues = 256
)

// declarations remembers the /queue/ destinations that a connection has declared.
type declarations struct {
	names      map[string]bool // false if the queue has been missing since
	overflowed bool
}

// add records a declaration, and reports whether the connection may have made an earlier one.
func (d *declarations) add(name string) (repeated bool) {
	_, known := d.names[name]
	if d.names == nil || !known && len(d.names) == maxDeclarations {
		d.names, d.overflowed = map[string]bool{}, d.names != nil
	}
	d.names[name] = true
	return known || d.overflowed
}

func (n *connection) hasDeclared(queue string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.declared.names[queue]
}

func (n *connection) forgetDeclaration(queue string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.declared.names[queue] {
		n.declared.names[queue] = false
	}
}

// declaration returns the request that declares the queue of a /queue/ destination. RabbitMQ declares
// it once per connection, so later frames need not repeat the first one's headers.
func (n *connection) declaration(q broker.Queue) func(context.Context) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	repeated := n.declared.add(q.Name)
	return func(ctx context.Context) error {
		_, err := n.channel.DeclareQueue(ctx, q)
		if repeated && (hasCode(err, fsm.PreconditionFailed) || hasCode(err, fsm.ResourceLocked)) {
			if _, missing := n.channel.QueueExists(ctx, q.Name); missing == nil {
				return nil
			}
		}
		return err
	}
}

// replyQueue returns the real name of a temporary queue. On its first use, the reader declares and
// consumes the queue, which depends on no earlier frame.
func (n *connection) replyQueue(replyTo string) (string, error) {
	tag := idTagPrefix + replyTo
	n.mu.Lock()
	s, count := n.subscriptions[tag], n.temporary
	n.mu.Unlock()
	switch {
	case s != nil:
		return s.queue, nil
	case !isName(replyTo):
		return "", invalidHeader("reply-to", replyTo, "one of the "+validNames)
	case count >= maxTemporaryQueues:
		return "", refuse("Too many temporary queues", "A connection may have %d temporary queues. "+
			`Use one for many requests, and tell the replies apart by "correlation-id".`, maxTemporaryQueues)
	}
	q, err := n.channel.DeclareQueue(n.Context(), broker.Queue{Exclusive: true, AutoDelete: true})
	if err != nil {
		return "", err
	}
	return q.Name, n.channel.Consume(n.Context(), broker.Consumer{Queue: q.Name, Tag: tag, AutoAck: true},
		func(string) { n.register(&subscription{tag: tag, queue: q.Name}) })
}

func isTemporary(tag string) bool { return strings.HasPrefix(tag, idTagPrefix+toTemporary) }
