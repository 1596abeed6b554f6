package client

import (
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/protocol/native"
)

// restore recreates the channels, topology, prefetch limits and consumers on a new network
// connection. The returned channel receives one value: nil when restoring is complete, or an error
// if the client should reconnect and try again.
func (c *Connection) restore(l *link) <-chan error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var steps []restoreStep
	send := func(what string, f native.Frame, head *native.Head, consumer *Consumer) *call {
		k := &call{rid: c.nextRID(), restoring: true, sentEpoch: l.epoch, done: make(chan struct{})}
		head.RID = k.rid
		c.calls[k.rid] = k
		l.out = native.Append(l.out, f)
		steps = append(steps, restoreStep{k, what, consumer})
		return k
	}
	qos := func(ch *Channel, prefetch uint32, perChannel bool) {
		f := &native.Qos{Head: ch.head(0), PrefetchCount: prefetch, PerChannel: perChannel}
		send("qos", f, &f.Head, nil)
	}
	for _, ch := range c.channels {
		if !ch.opened {
			continue
		}
		f := &native.ChannelOpen{Head: ch.head(0)}
		send("channel", f, &f.Head, nil)
		if ch.channelPrefetch > 0 {
			qos(ch, ch.channelPrefetch, true)
		}
	}
	recorded := c.topologyToRestore()
	for _, f := range recorded.exchanges {
		f.Channel = controlChannel
		send("exchange "+f.Name, &f, &f.Head, nil)
	}
	for _, f := range recorded.queues {
		f.Channel = controlChannel
		send("queue "+f.Name, &f, &f.Head, nil)
	}
	for _, b := range recorded.bindings {
		f := &native.Bind{Head: native.Head{Channel: controlChannel}, Binding: b}
		send("binding of "+b.Destination+" to "+b.Exchange, f, &f.Head, nil)
	}
	restored := make(chan error, 1)
	l.wg.Add(1)
	go func() {
		defer l.wg.Done()
		_, err := c.awaitSteps(l, steps)
		c.mu.Lock()
		consumers := c.consumers()
		c.mu.Unlock()
		for err == nil && len(consumers) > 0 {
			c.mu.Lock()
			steps = steps[:0]
			for _, consumer := range consumers {
				if ch := consumer.ch; ch.opened && consumer.confirmed && ch.consumers[consumer.Tag()] == consumer {
					// Use the consumer's original prefetch, which is the capacity of its buffer.
					qos(ch, uint32(cap(consumer.buffer)), false)
					f, ok := consumer.resumption(), new(native.StreamConsumeOK)
					k := send("consumer "+f.ConsumerTag, &f, &f.Head, consumer)
					k.response, k.onSuccess = ok, func(*call) { consumer.resumed(ok) }
				}
			}
			c.mu.Unlock()
			l.signal()
			if consumers, err = c.awaitSteps(l, steps); len(consumers) > 0 {
				select {
				case <-time.After(fastRetry):
				case <-l.dead:
				}
			}
		}
		restored <- err
	}()
	l.signal()
	return restored
}

type restoreStep struct {
	call     *call
	what     string
	consumer *Consumer
}

// lockRetryPeriod is the minimum time for which the client retries restoring an object that the
// broker reports as in use. During that time, the client assumes that its own previous network
// connection still holds the object.
const lockRetryPeriod = 5 * time.Second

// isTransient reports whether a rejected request to restore an object should be retried. The broker
// may not have noticed yet that the client's previous network connection is gone. That connection
// may still own an exclusive queue or consumer, or count towards the user's channel limit. A
// lasting conflict is attributed to another client.
func (c *Connection) isTransient(l *link, s restoreStep) bool {
	exclusive := s.consumer != nil && s.consumer.request.Exclusive
	switch err := s.call.err; {
	case errors.Is(err, ErrResourceLocked):
	case exclusive && errors.Is(err, ErrAccessRefused):
	case s.call.reply.Of == native.TypeChannelOpen && errors.Is(err, ErrNotAllowed):
	default:
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lockedSince.IsZero() {
		c.lockedSince = time.Now()
	}
	return time.Since(c.lockedSince) < max(lockRetryPeriod, 3*time.Duration(l.hello.Heartbeat)*time.Second)
}

// awaitSteps waits for the responses to the requests that restore objects after a reconnection. A
// permanent rejection skips only the affected object. Consumers with a transient rejection are
// returned for a retry on the same network connection, because reconnecting would redeliver the
// unacknowledged messages of all other consumers.
func (c *Connection) awaitSteps(l *link, steps []restoreStep) (retry []*Consumer, err error) {
	for _, s := range steps {
		select {
		case <-s.call.done:
		case <-l.dead:
			return nil, l.cause
		}
		var refused *Error
		switch err := s.call.err; {
		case err == nil:
		case !errors.As(err, &refused):
			return nil, fmt.Errorf("restoring %s: %w", s.what, err)
		case c.isTransient(l, s):
			if s.consumer != nil {
				retry = append(retry, s.consumer)
				break
			}
			return nil, fmt.Errorf("restoring %s: %w", s.what, err)
		default:
			c.o.log.Error("failed to restore an object after reconnecting", "what", s.what, "error", err)
			if s.consumer != nil {
				s.consumer.remove()
				s.consumer.end(err)
			}
		}
	}
	return retry, nil
}
