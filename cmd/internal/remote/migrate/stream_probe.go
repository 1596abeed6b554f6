package migrate

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	// emptyTime is how long a stream that counts no message must deliver none to be taken as empty.
	// If that is wrong, a later scan sees the count.
	emptyTime = 500 * time.Millisecond
	// deliveryTime is how long a stream that counts messages may take to deliver one.
	deliveryTime = 10 * time.Second
	offsetHeader = "x-stream-offset"
)

// extent is the range of a source stream's offsets, of which some may have no message. It is zero if
// the stream is empty.
type extent struct {
	first, end int64
	last       sample
}

var errSilent = errors.New("it counts messages, but delivers none from its end. Either a replica is down, or it " +
	"ends with a compressed sub-batch, which AMQP does not deliver; then publish one uncompressed message to it")

// measure finds the extent of a stream by reading its ends, since AMQP reports no offsets and
// RabbitMQ's counts are late. count is the stream's message count.
func (v *vhostConnection) measure(ctx context.Context, stream string, count int64) (e extent, err error) {
	wait := deliveryTime
	if count == 0 {
		wait = emptyTime
	}
	// RabbitMQ starts at the last chunk, whose messages all fit into this prefetch count.
	_, e.last, err = v.peek(ctx, stream, startAt("last"), math.MaxUint16, wait)
	if errors.Is(err, errSilent) && count == 0 {
		return e, nil
	}
	if err != nil {
		return e, err
	}
	first, _, err := v.peek(ctx, stream, startAt("first"), 1, deliveryTime)
	e.first, e.end = first.offset, e.last.offset+1
	return e, err
}

// read returns the first message from an offset on. It is zero if the offset is outside the extent.
func (v *vhostConnection) read(ctx context.Context, stream string, e extent, offset int64) (s sample, err error) {
	switch {
	case offset < e.first || offset >= e.end:
	case offset == e.last.offset:
		s = e.last
	default:
		s, _, err = v.peek(ctx, stream, startAt(offset), 1, deliveryTime)
	}
	return s, err
}

// startAt returns the arguments of a consumer that starts at a position.
func startAt[P string | int64](position P) amqp.Table { return amqp.Table{offsetHeader: position} }

// peek consumes until the first delivery. It returns the first and the last message that arrive before
// the broker has cancelled the consumer.
func (v *vhostConnection) peek(ctx context.Context, stream string, arguments amqp.Table, prefetch int,
	wait time.Duration) (lowest, highest sample, err error) {
	ch, err := v.Channel()
	if err != nil {
		return sample{}, sample{}, err
	}
	defer ch.Close()
	if err := ch.Qos(prefetch, 0, false); err != nil {
		return sample{}, sample{}, err
	}
	const tag = "warren migrate"
	deliveries, err := ch.Consume(stream, tag, false, false, false, false, arguments)
	if err != nil {
		return sample{}, sample{}, err
	}
	var first amqp.Delivery
	select {
	case first = <-deliveries:
	case <-time.After(wait):
		return sample{}, sample{}, errSilent
	case <-ctx.Done():
		return sample{}, sample{}, ctx.Err()
	}
	if err := ch.Cancel(tag, false); err != nil {
		return sample{}, sample{}, err
	}
	lowest, ok := sampleOf(first)
	if !ok {
		return sample{}, sample{}, errors.New("its consumer received no offset")
	}
	highest = lowest
	for d := range deliveries {
		if s, _ := sampleOf(d); s.offset > highest.offset {
			highest = s
		}
	}
	if ch.IsClosed() { // deliveries may be missing
		return sample{}, sample{}, amqp.ErrClosed
	}
	return lowest, highest, nil
}

// measure sets the extents and compared messages of streams whose depths hold their message counts. A
// stream that cannot be read gets a refusal.
func (c *counter) measure(ctx context.Context, vhost string, names []string, depths []depth) error {
	conn, err := c.connect(ctx, vhost)
	if err != nil {
		return fmt.Errorf("%w at %s: %w", errAMQP, c.address.Host, err)
	}
	abort := func() { conn.socket.Close() }
	defer context.AfterFunc(ctx, abort)()
	errs := concurrently(min(probeChannels, len(names)), func(worker int) error {
		for i := worker; i < len(names); i += probeChannels {
			d, silence := &depths[i], time.AfterFunc(c.timeout+3*deliveryTime, abort)
			e, err := conn.measure(ctx, names[i], d.ready)
			if err == nil {
				d.compared, err = conn.read(ctx, names[i], e, d.compare)
			}
			silence.Stop()
			switch {
			case err == nil:
				d.extent = e
			case conn.IsClosed() || ctx.Err() != nil:
				return err
			default:
				d.refusal = "the stream cannot be read at the source: " + err.Error()
			}
		}
		return nil
	})
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("%w at %s: %w", errAMQP, c.address.Host, err)
	}
	return nil
}
