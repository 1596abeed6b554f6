package client

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/protocol/native"
)

// A Channel is a logical session within a [Connection], used to declare topology, publish and
// consume. Only acknowledgements and rejections can overtake an earlier publish on the same
// channel. A channel survives reconnections, and stays usable after the broker rejects a request.
//
// A Channel is safe for concurrent use. After [Channel.Close], its methods return [ErrClosed].
type Channel struct {
	conn   *Connection
	number uint32

	// The fields below are guarded by conn.mu.
	closed          bool // set by Close; the channel number stays reserved until the broker confirms
	opened          bool // the broker has confirmed opening the channel
	consumers       map[string]*Consumer
	prefetch        uint32 // prefetch limit for consumers started from now on
	hasQos          bool   // the application has set prefetch
	receives        bool   // Consume or Get was called, so deliveries may be in flight
	channelPrefetch uint32 // prefetch limit shared by all consumers of the channel; 0 means none
	batches         [settleKinds]*settlement
	isDirty         bool

	held      heldList
	lastTag   uint64 // the highest delivery tag received
	since     uint64 // epoch of the first network connection whose delivery tags are still valid
	resumedOn uint64 // epoch of the last network connection on which the channel was resumed
}

// Channel opens a channel with a prefetch of [DefaultPrefetch] and waits for the broker to confirm
// it. It returns [ErrOverloaded] if the connection already has 2,046 open channels, and
// [ErrNotAllowed] if the user's max-channels limit is reached.
func (c *Connection) Channel(ctx context.Context) (*Channel, error) {
	c.mu.Lock()
	ch := &Channel{conn: c, consumers: map[string]*Consumer{}, prefetch: DefaultPrefetch}
	for n := uint32(controlChannel + 1); n <= maxChannels; n++ {
		if c.channels[n] == nil {
			ch.number = n
			break
		}
	}
	if ch.number == 0 || c.closed {
		closed := c.closed
		c.mu.Unlock()
		if closed {
			return nil, c.Err()
		}
		return nil, fmt.Errorf("%w: the connection has reached its limit of %d channels; close unused channels", ErrOverloaded, maxChannels)
	}
	c.channels[ch.number] = ch
	c.mu.Unlock()
	err := ch.do(ctx, &call{detached: true, onSuccess: func(*call) { ch.opened = true }}, func(rid uint64) native.Frame { return &native.ChannelOpen{Head: ch.head(rid)} })
	if err == nil {
		err = ch.do(ctx, &call{}, func(rid uint64) native.Frame {
			return &native.Qos{Head: ch.head(rid), PrefetchCount: DefaultPrefetch}
		})
	}
	if err != nil {
		_ = ch.Close(ctx)
		return nil, err
	}
	return ch, nil
}

func (ch *Channel) head(rid uint64) native.Head { return native.Head{RID: rid, Channel: ch.number} }

func (ch *Channel) isClosed() bool {
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	return ch.closed
}

func (ch *Channel) do(ctx context.Context, k *call, frame func(rid uint64) native.Frame) error {
	if ch.isClosed() {
		return ErrClosed
	}
	return ch.conn.do(ctx, k, frame)
}

// Qos sets the prefetch, which is the maximum number of unacknowledged deliveries. If perChannel is
// false, the limit applies to each consumer started afterwards, in place of [DefaultPrefetch] or
// the prefetch that [Channel.Handle] chooses. If it is true, all consumers of the channel share the
// limit, and deliveries buffered for an AutoAck consumer count towards it.
//
// Qos returns [ErrPreconditionFailed] unless prefetch is between 1 and [MaxPrefetch].
func (ch *Channel) Qos(ctx context.Context, prefetch uint32, perChannel bool) error {
	if prefetch == 0 || prefetch > MaxPrefetch {
		return fmt.Errorf("%w: prefetch %d is not between 1 and %d", ErrPreconditionFailed, prefetch, MaxPrefetch)
	}
	return ch.do(ctx, &call{onSuccess: func(*call) {
		if perChannel {
			ch.channelPrefetch = prefetch
		} else {
			ch.prefetch, ch.hasQos = prefetch, true
		}
	}}, func(rid uint64) native.Frame {
		return &native.Qos{Head: ch.head(rid), PrefetchCount: prefetch, PerChannel: perChannel}
	})
}

// Close closes the channel and waits for the broker to confirm. The channel's consumers end with
// [ErrClosed], and the broker requeues its unacknowledged deliveries. Those that the application
// has not received use no attempt. Publishes that [Channel.PublishAsync] has already accepted are
// still sent and confirmed.
//
// If ctx ends first, Close returns the context's error, but the channel is closed anyway. Closing a
// closed channel returns [ErrClosed].
func (ch *Channel) Close(ctx context.Context) error {
	c := ch.conn
	c.mu.Lock()
	if ch.closed {
		c.mu.Unlock()
		return ErrClosed
	}
	ch.closed = true
	var consumers []*Consumer
	for _, consumer := range ch.consumers {
		consumers = append(consumers, consumer)
		consumer.detach()
	}
	ch.releasePublishers()
	c.requests.channelClosed(ch)
	c.mu.Unlock()
	for _, consumer := range consumers {
		consumer.end(ErrClosed)
	}
	ch.dropUnseen()
	return c.do(ctx, &call{detached: true}, ch.closeFrame)
}
