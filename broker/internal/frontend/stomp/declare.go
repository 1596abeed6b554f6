package stomp

import (
	"context"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Limits per connection.
const (
	maxDeclarationBytes = 512 << 10 // beyond this, it forgets its declarations
	maxTemporaryQueues  = 256
)

// declaration is a connection's first declaration of a /queue/ destination.
type declaration struct {
	broker.Queue
	missing bool // a SEND or a subscription has found the queue deleted
}

// declarations remembers the /queue/ destinations that a connection has declared.
type declarations struct {
	byName     map[string]declaration
	bytes      int
	overflowed bool
}

// add returns the first declaration of a queue, and whether the connection may have made an earlier one.
func (d *declarations) add(q broker.Queue) (first broker.Queue, repeated bool) {
	const overhead = 128
	earlier, known := d.byName[q.Name]
	switch size := overhead + len(q.Name) + len(q.Arguments); {
	case known:
		q = earlier.Queue
	case d.byName == nil || d.bytes+size > maxDeclarationBytes:
		*d = declarations{map[string]declaration{}, size, d.byName != nil}
	default:
		d.bytes += size
	}
	d.byName[q.Name] = declaration{Queue: q}
	return q, known || d.overflowed
}

// needsDeclaration reports whether a SEND declares its queue. It does not bring back an auto-delete
// queue, which would stay for ever without another consumer.
func (n *connection) needsDeclaration(queue string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	d, known := n.declared.byName[queue]
	return !known || d.missing && !d.AutoDelete
}

// isPermanent reports whether the connection has declared a queue that does not delete itself.
func (n *connection) isPermanent(queue string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	d, known := n.declared.byName[queue]
	_, expires := amqp091.Table(d.Arguments).Lookup("x-expires")
	return known && !d.AutoDelete && !expires
}

func (n *connection) markMissing(queue string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if d, known := n.declared.byName[queue]; known {
		n.declared.byName[d.Name] = declaration{d.Queue, true}
	}
}

// declaration returns the request that declares the queue of a /queue/ destination. RabbitMQ declares
// it once per connection, so later frames need not repeat the first one's headers.
func (n *connection) declaration(q broker.Queue) func(context.Context) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	q, repeated := n.declared.add(q)
	return func(ctx context.Context) error { return n.declare(ctx, q, repeated) }
}

// declare declares a queue. An existing one may differ in the optional arguments, or in anything if the
// declaration is repeated.
func (n *connection) declare(ctx context.Context, q broker.Queue, repeated bool) error {
	_, err := n.channel.DeclareQueue(ctx, q)
	differs := hasCode(err, fsm.PreconditionFailed)
	if repeated && (differs || hasCode(err, fsm.ResourceLocked)) || differs && isOptional(refusedArgument(err)) {
		if _, missing := n.channel.QueueExists(ctx, q.Name); missing == nil {
			return nil
		}
	}
	return err
}

// refusedArgument returns the argument that a refusal calls invalid or inequivalent, or "".
func refusedArgument(err error) string {
	_, rest, _ := strings.Cut(err.Error(), " arg '")
	name, _, _ := strings.Cut(rest, "'")
	return name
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
