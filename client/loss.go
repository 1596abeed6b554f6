package client

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"
)

// A Loss describes what a connection could not keep when it reconnected. See [WithLossHandler].
type Loss struct {
	// Queues names the queues that this connection had declared and that were deleted meanwhile,
	// with their messages. They are usually exclusive or auto-delete, and have been declared again.
	Queues []string
	// Deliveries is the number of messages that the application had received, but whose
	// acknowledgement the broker had not confirmed. They may be delivered again, also to another
	// consumer.
	Deliveries int
	// Failures has the broker's refusal of each channel, exchange, queue or binding that could not be
	// restored. If a binding's exchange or queue is missing, the connection keeps trying to bind them
	// for five minutes.
	Failures []error
	// Reason explains the loss to a person.
	Reason string
}

// WithLossHandler sets a function that is called after each reconnection that has lost queues or
// deliveries, or has failed to restore an object. It runs in its own goroutine, and may use or close
// the connection. Without it, the loss is logged as a warning: to the logger of [WithLogger], or else
// to [slog.Default].
func WithLossHandler(handler func(Loss)) Option { return func(o *options) { o.onLoss = handler } }

// noteLostQueue records that a queue must be declared again. The caller holds mu.
func (c *Connection) noteLostQueue(name string) {
	if c.lostQueues == nil {
		c.lostQueues = map[string]bool{}
	}
	c.lostQueues[name] = true
}

// reportLoss tells the application what was lost before l became ready.
func (c *Connection) reportLoss(l *link) {
	c.mu.Lock()
	loss := Loss{Deliveries: c.lostDeliveries, Failures: l.restoreFailures,
		Reason: cmp.Or(l.lossReason, "they were deleted or requeued while the client was reconnecting")}
	for name := range c.lostQueues {
		loss.Queues = append(loss.Queues, name)
	}
	c.lostQueues, c.lostDeliveries = nil, 0
	c.mu.Unlock()
	slices.Sort(loss.Queues)
	for _, name := range loss.Queues {
		c.requests.queueLost(name)
	}
	switch {
	case loss.Deliveries == 0 && loss.Queues == nil && loss.Failures == nil:
	case c.o.onLoss != nil:
		go c.o.onLoss(loss) // not waited for, because it may call Close
	case loss.Failures != nil:
		c.o.alertLog().Warn("connection to Warren could not restore its topology", "error", errors.Join(loss.Failures...),
			"queues", loss.Queues, "deliveries", loss.Deliveries, "reason", loss.Reason)
	default:
		c.o.alertLog().Warn("connection to Warren lost queues or deliveries", "queues", loss.Queues,
			"deliveries", loss.Deliveries, "reason", loss.Reason)
	}
}

// alertLog returns the logger for events that are logged even without WithLogger.
func (o *options) alertLog() *slog.Logger {
	if o.log == noLogger {
		return slog.Default()
	}
	return o.log
}
