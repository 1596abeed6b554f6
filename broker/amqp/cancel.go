package amqp

import (
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// RabbitMQ 4.2 sends basic.cancel only for a deleted queue, and most clients take it to mean that:
// they forget the consumer, or ignore it. For any other cause, Warren therefore closes the channel.
// Only Celery, through py-amqp, recovers from basic.cancel and not from a closed channel.

// TimeoutResponse is a way to tell a client that a delivery has timed out.
type TimeoutResponse string

const (
	// CloseChannel closes the channel at once, as RabbitMQ 4.2 does.
	CloseChannel TimeoutResponse = "close"
	// CancelConsumer sends basic.cancel, and closes the channel unless the client replaces the consumer.
	CancelConsumer TimeoutResponse = "cancel"
)

// replaceTimeout is how long a client has to start another consumer on the channel.
const replaceTimeout = 3 * time.Second

// cancelsFirst reports whether basic.cancel precedes the close of the channel.
func (n *connection) cancelsFirst(c broker.Cancellation) bool {
	if !n.peer.cancelNotify || c.ConsumerTag == "" {
		return false
	}
	if response := n.server.config.TimeoutResponse; c.Cause == broker.AckTimeout && response != "" {
		return response == CancelConsumer
	}
	return n.peer.isPyAMQP
}

// Cancelled tells the client that the broker cancelled a consumer. It must act before it returns,
// because the channel number may be reused afterwards.
func (n *connection) Cancelled(cancelled broker.Cancellation) {
	c := n.findChannel(uint16(cancelled.Channel))
	switch {
	case c == nil:
	case cancelled.Cause == broker.QueueGone:
		if n.peer.cancelNotify {
			c.sendCancel(cancelled.ConsumerTag)
		}
	case n.cancelsFirst(cancelled):
		c.awaitReplacement(n.explainCancellation(cancelled))
		c.sendCancel(cancelled.ConsumerTag)
	default:
		c.Interrupt(n.explainCancellation(cancelled))
	}
}

func (n *connection) explainCancellation(c broker.Cancellation) error {
	switch c.Cause {
	case broker.ReadRevoked:
		return amqp091.Errorf(amqp091.AccessRefused, 0, "user '%s' may no longer read the queue of consumer '%s'",
			n.peer.identity.Name, c.ConsumerTag)
	case broker.AckTimeout:
		return exceptionOf(failure.AckTimeout(c.Channel, c.Timeout), 0)
	}
	return amqp091.Errorf(amqp091.PreconditionFailed, 0,
		"the cursor or queue of consumer '%s' changed during a leader change; subscribe again", c.ConsumerTag)
}

// sendCancel sends basic.cancel, after the answer to a queue.delete that is in progress.
func (c *channel) sendCancel(tag string) {
	if !c.deferCancel(tag) {
		c.send(&amqp091.BasicCancel{ConsumerTag: tag, NoWait: true})
	}
}

// deferCancel postpones a consumer's basic.cancel until the channel's queue.delete has been
// answered. It returns false if no queue.delete is in progress.
func (c *channel) deferCancel(tag string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.deleting {
		c.deferredCancels = append(c.deferredCancels, tag)
	}
	return c.deleting
}

// awaitReplacement closes the channel with err, unless the client replaces all its cancelled consumers
// within replaceTimeout of the first cancellation.
func (c *channel) awaitReplacement(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unreplaced++
	if c.unreplaced == 1 {
		c.replacement = time.AfterFunc(replaceTimeout, func() {
			if c.IsOpen() {
				c.Interrupt(err)
			}
		})
	}
}

// noteReplacement counts a basic.consume against the cancelled consumers.
func (c *channel) noteReplacement() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unreplaced == 1 {
		c.replacement.Stop()
	}
	c.unreplaced = max(c.unreplaced-1, 0)
}
