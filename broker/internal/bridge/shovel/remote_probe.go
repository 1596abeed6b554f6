package shovel

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/bridge/shovel/amqpclient"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	probeTag = "warren-shovel-probe"
	// probeTimeout is how long a remote stream may take to begin delivering a message that it has.
	probeTimeout = 5 * time.Second
)

// fingerprint identifies a message of a remote stream.
type fingerprint struct{ offset, digest uint64 }

// probe is a consumer that reads one message of a remote stream. Its deliveries bypass the inbox, and
// their bodies are not kept, so it needs no memory and accepts any size.
type probe struct {
	first chan fingerprint // capacity 1
	// RabbitMQ 3 delivers a whole chunk, whatever the prefetch count.
	deliveries, highestTag atomic.Uint64
}

// claim returns p if a message is one of its deliveries, and otherwise nil. p may be nil.
func (p *probe) claim(m amqp091.Method) *probe {
	d, ok := m.(*amqp091.BasicDeliver)
	if p == nil || !ok || d.ConsumerTag != probeTag {
		return nil
	}
	p.highestTag.Store(d.DeliveryTag)
	p.deliveries.Add(1)
	return p
}

func (p *probe) deliver(m *message) {
	if p.deliveries.Load() == 1 {
		offset, _ := offsetOf(m)
		p.first <- fingerprint{offset, digest(m)}
	}
}

// peek starts a probe with the given consumer arguments, and returns its first message, or nil if the
// stream delivers none. The channel must have no other consumer and no unacknowledged delivery. The
// probe lasts until the next peek, abandonProbe or finishProbe.
func (s *remoteSource) peek(ctx context.Context, queue string, arguments amqp091.Table) (*fingerprint, error) {
	if err := s.abandonProbe(ctx); err != nil {
		return nil, err
	}
	p := &probe{first: make(chan fingerprint, 1)}
	s.probe.Store(p)
	if err := s.subscribe(ctx, queue, probeTag, 1, arguments); err != nil {
		return nil, err
	}
	for timeout := time.After(probeTimeout); ; {
		select {
		case f := <-p.first:
			return &f, nil
		case <-timeout:
			if p.deliveries.Load() == 0 { // otherwise, the body is still arriving
				return nil, nil
			}
		case <-s.life().Done():
			return nil, context.Cause(s.life())
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// abandonProbe ends the probe, if there is one.
func (s *remoteSource) abandonProbe(ctx context.Context) error {
	if s.probe.Load() == nil {
		return nil
	}
	return s.reopenChannel(ctx)
}

// reopenChannel ends an examination of a stream. It acknowledges nothing, since the queue could be no
// stream, of a broker that ignores x-stream-offset.
func (s *remoteSource) reopenChannel(ctx context.Context) error {
	_, err := amqpclient.Call[*amqp091.ChannelCloseOk](ctx, s.conn, &amqp091.ChannelClose{ReplyCode: uint16(amqp091.ReplySuccess)})
	if err != nil {
		return err
	}
	s.probe.Store(nil)
	s.acked, s.highest = 0, 0
	_, err = amqpclient.Call[*amqp091.ChannelOpenOk](ctx, s.conn, &amqp091.ChannelOpen{})
	return err
}

// finishProbe cancels a probe whose message has been forwarded, and acknowledges its deliveries.
// prefetch is the count of the consumer that has been started since.
func (s *remoteSource) finishProbe(ctx context.Context, prefetch int) error {
	if err := s.drop(ctx, probeTag, prefetch); err != nil {
		return err
	}
	p := s.probe.Swap(nil)
	s.acked += p.deliveries.Load()
	s.highest = p.highestTag.Load()
	return s.conn.Send(ctx, &amqp091.BasicAck{DeliveryTag: s.highest, Multiple: true})
}
