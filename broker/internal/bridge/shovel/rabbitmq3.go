package shovel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/internal/bridge/shovel/amqpclient"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// This file works around faults of RabbitMQ 3 that would strand or lose a source's messages.

// maxStreamSilence is how long a stream may deliver nothing before checkSilentStream is called.
const maxStreamSilence = 30 * time.Second

// isRabbitMQ3 reports whether the broker is one of the releases 3.first to 3.last.
func (s *remoteSource) isRabbitMQ3(first, last int) bool {
	var minor int
	_, err := fmt.Sscanf(s.conn.RabbitMQVersion(), "3.%d", &minor)
	return err == nil && first <= minor && minor <= last
}

// checkClassic examines the queue of a RabbitMQ whose consumers do not reveal enough of its type, and
// reports whether the queue may be a stream whose count is late. A queue that is not classic may answer by
// closing the connection. checkClassic then returns errStartOver, and uses the answer for the next one.
func (t *transfer) checkClassic(ready uint64) (seemsEmpty bool, err error) {
	s, refused := t.remote, *t.refusedCheck
	*t.refusedCheck = false
	switch {
	case s == nil || s.conn.RabbitMQVersion() == "":
		return false, nil
	case s.isRabbitMQ3(8, 8) && refused:
		s.ignoresCredit = true
	case s.isRabbitMQ3(8, 8):
		err = s.requestInvalidConsumer(t.running, t.queue)
	case s.isRabbitMQ3(9, 9) && !refused && ready == 0 && t.spec.Source.DeleteAfter == spec.AfterQueueLength:
		// A stream refuses basic.get. Any queue accepts a stream's consumer, whose end could delete it.
		_, _, err = s.get(t.running, t.queue, 1)
	default:
		return ready == 0, nil
	}
	if code := serverCode(err); code == amqp091.NotImplemented || code == amqp091.ResourceLocked {
		*t.refusedCheck = true
		return false, errStartOver
	}
	return false, err
}

// requestInvalidConsumer returns nil for a classic queue of RabbitMQ 3.8, which refuses the consumer's
// priority. A quorum queue refuses its global prefetch count first.
func (s *remoteSource) requestInvalidConsumer(ctx context.Context, queue string) error {
	_, err := amqpclient.Call[*amqp091.BasicQosOk](ctx, s.conn, &amqp091.BasicQos{PrefetchCount: 1, Global: true})
	if err != nil {
		return err
	}
	_, err = amqpclient.Call[*amqp091.BasicConsumeOk](ctx, s.conn,
		&amqp091.BasicConsume{Queue: queue, Arguments: withArgument(nil, priorityName, "none")})
	switch {
	case err == nil:
		return errors.New("the broker accepted a consumer with an invalid " + priorityName)
	case refuses(err, priorityName):
		_, err = amqpclient.Call[*amqp091.ChannelOpenOk](ctx, s.conn, &amqp091.ChannelOpen{})
	}
	return err
}

// needsPlaceholder reports whether the source may be a classic queue of RabbitMQ 3.
func (s *remoteSource) needsPlaceholder() bool { return s.conn.IsRabbitMQ3() && !s.ignoresCredit }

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

// cancelBeforeOthers is cancel for a queue in which another client's consumer may be waiting.
func (s *remoteSource) cancelBeforeOthers(ctx context.Context, queue string, prefetch int) error {
	q, err := s.declarePassively(ctx, queue)
	if err != nil {
		return err
	}
	if q.ConsumerCount < 2 {
		return s.cancel(ctx)
	}
	return s.withPlaceholder(ctx, queue, func() error {
		return cmp.Or(s.cancel(ctx), s.qos(ctx, prefetch)) // its reply follows the cancellation
	})
}

// checkNoStream returns errIsStream if a queue that has just accepted a consumer is a stream of
// RabbitMQ 3.9. That version accepts x-priority for a stream, but does not count its consumers.
func (s *remoteSource) checkNoStream(ctx context.Context, queue string) error {
	if !s.isRabbitMQ3(9, 9) {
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
	return t.remote != nil && t.stream.isStream && t.remote.isRabbitMQ3(9, 9)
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
