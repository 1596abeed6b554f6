package shovel

import (
	"errors"
	"fmt"
	"math"
	"time"
)

const (
	// emptyAfter is how long a remote stream that counts no message must deliver none to be taken as
	// empty. RabbitMQ's count is seconds late.
	emptyAfter = 2 * time.Second
	// streamIdleAfter replaces idleAfter for a stream, in which a filter may skip messages for long.
	streamIdleAfter = 10 * time.Second
)

var errNoOffset = errors.New("the queue is not a stream")

// findEnd returns the offset after the last message of a remote stream, or 0 if it is empty. AMQP
// has no request for that, so it reads from the last message on. RabbitMQ starts at the last chunk,
// and delivers all of it before it confirms the consumer's end. count is the stream's message count.
func (t *transfer) findEnd(count uint64) (end uint64, err error) {
	if err := t.source.consume(t.running, t.queue, math.MaxUint16, withOffset(nil, "last")); err != nil {
		return 0, t.stream.checkRefusal(err)
	}
	for cancelled := false; ; cancelled = true {
		idle := confirmTimeout
		if count == 0 && !cancelled {
			idle = emptyAfter
		}
		batch, err := t.inbox.take(t.running, maxBatch, idle, nil)
		if errors.Is(err, errPaused) {
			break
		}
		if err != nil && !(errors.Is(err, errIdle) && idle == emptyAfter) {
			return 0, err
		}
		for _, m := range batch {
			offset, ok := offsetOf(m)
			if !ok && t.stream.guessed {
				t.stream.becomePlain()
				return 0, t.stream.guessAgain(errNoOffset)
			}
			if !ok {
				return 0, fmt.Errorf("%w; remove the x-stream- keys from src-consumer-args", errNoOffset)
			}
			end = offset + 1
			t.discard(m)
		}
		if !cancelled {
			if err := t.source.cancel(t.running); err != nil {
				return 0, err
			}
		}
	}
	return end, t.remote.reopenChannel(t.running)
}
