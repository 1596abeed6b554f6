package broker

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/format/streamarg"
)

// ConsumerStart describes a consumer that has just started.
type ConsumerStart struct {
	Tag string
	// Stream identifies the consumer's stream within the cluster, and is 0 for any other queue. A
	// stream that is deleted and declared again gets a new number.
	Stream uint64
	Offset uint64 // where the consumer of a stream starts reading
	Sole   bool   // the queue or cursor has one active consumer at a time
}

// StartConsumer is like Consume, but also tells started where the consumer of a stream begins.
func (ch *Channel) StartConsumer(ctx context.Context, want Consumer, started func(ConsumerStart)) error {
	return ch.consume(ctx, want, 0, func(c *consumer) {
		start := ConsumerStart{Tag: c.tag, Sole: c.Exclusive || c.Dispatcher.SingleActive()}
		if c.Reader != nil {
			next, _ := c.Reader.Progress()
			start.Stream, start.Offset = c.Dispatcher.Queue().Number, streamarg.Offset(next)
			start.Sole = c.Reader.Cursor() != ""
		}
		started(start)
	})
}
