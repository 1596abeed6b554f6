package shovel

import (
	"cmp"
	"context"
	"math"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/bridge/shovel/amqpclient"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// This file works around faults of RabbitMQ 3 that would strand or lose a source's messages.

// maxStreamSilence is how long a stream may deliver nothing before checkSilentStream is called.
const maxStreamSilence = 30 * time.Second

func (s *remoteSource) isRabbitMQ39() bool {
	return strings.HasPrefix(s.conn.RabbitMQVersion(), "3.9.")
}

// withPlaceholder calls cancel, which cancels a consumer that may be a queue's single active one.
//
// A classic queue would activate the next consumer, but not deliver the messages that are ready. New
// messages then overtake those or, up to RabbitMQ 3.11, crash the queue. It does deliver them when a
// channel closes. So a consumer without credit takes over first, and its channel is then closed.
func (s *remoteSource) withPlaceholder(ctx context.Context, queue string, cancel func() error) error {
	arguments, _ := amqp091.AppendMap(nil, amqp091.Map{ // these types always encode
		priorityName: int64(math.MaxInt32),
		"x-credit":   amqp091.Map{"credit": int64(0), "drain": false},
	})
	return amqpclient.WithIdleConsumer(ctx, s.conn, &amqp091.BasicConsume{Queue: queue, Arguments: arguments}, cancel)
}

// cancelBeforeOthers is cancel for a queue in which another client's consumer may be waiting. A quorum
// queue of RabbitMQ 3.8 would ignore the placeholder's credit, so that version gets none.
func (s *remoteSource) cancelBeforeOthers(ctx context.Context, queue string, prefetch int) error {
	q, err := s.declarePassively(ctx, queue)
	if err != nil {
		return err
	}
	if q.ConsumerCount < 2 || strings.HasPrefix(s.conn.RabbitMQVersion(), "3.8.") {
		return s.cancel(ctx)
	}
	return s.withPlaceholder(ctx, queue, func() error {
		return cmp.Or(s.cancel(ctx), s.qos(ctx, prefetch)) // its reply follows the cancellation
	})
}

// checkNoStream returns errIsStream if a queue that has just accepted a consumer is a stream of
// RabbitMQ 3.9. That version accepts x-priority for a stream, but does not count its consumers.
func (s *remoteSource) checkNoStream(ctx context.Context, queue string) error {
	if !s.isRabbitMQ39() {
		return nil
	}
	q, err := s.declarePassively(ctx, queue)
	if err == nil && q.ConsumerCount == 0 {
		return errIsStream
	}
	return err
}

// missesDeletion reports whether the source may be a stream of RabbitMQ 3.9, which does not cancel the
// consumers of a deleted stream.
func (t *transfer) missesDeletion() bool {
	return t.remote != nil && t.stream.isStream && t.remote.isRabbitMQ39()
}

// checkSilentStream returns errStartOver, so that a new connection compares the stream with its position.
// It returns nil if no message could be waiting, or if the source is a queue that counts the consumer.
func (t *transfer) checkSilentStream() error {
	q, err := t.remote.declarePassively(t.running, t.queue)
	if err != nil || q.MessageCount == 0 || q.ConsumerCount > 0 {
		return sourceError(err)
	}
	return errStartOver
}
