package bench

import (
	"bytes"
	"context"
	"math"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

const (
	// natsRetryAfter is the minimum time that a message must be unconfirmed before it may be
	// considered lost and sent again.
	natsRetryAfter = time.Second
	// natsPublishTimeout is the time after which an unconfirmed message always counts as lost. It
	// is long because a slow broker with full windows takes seconds to confirm, and duplicates
	// would slow it further.
	natsPublishTimeout = 10 * time.Second
)

// Publisher implements Protocol.
func (n *NATS) Publisher(ctx context.Context, name string, to Address, window, _ int) (Publisher, error) {
	// Disable the client's pending limit, which would count lost messages until they time out.
	conn, js, err := n.open(ctx, name, jetstream.WithPublishAsyncMaxPending(math.MaxInt), jetstream.WithPublishAsyncTimeout(natsPublishTimeout))
	if err != nil {
		return nil, err
	}
	return &natsPublisher{conn: conn, js: js, subject: to.Exchange + to.Key,
		inFlight: make(chan natsPublish, window), retryTimer: time.NewTimer(natsRetryAfter)}, nil
}

// natsPublisher publishes asynchronously. The NATS client reconnects by itself, but does not resend
// the messages that were in flight.
type natsPublisher struct {
	conn     *nats.Conn
	js       jetstream.JetStream
	subject  string
	inFlight chan natsPublish // in publish order

	// The fields below are used only by the goroutine that calls Confirmed. waiting holds the
	// messages received from inFlight whose outcome has not been returned yet.
	waiting    []natsPublish
	latest     time.Time // send time of the newest confirmed message
	retryTimer *time.Timer
}

// natsPublish is a sent message and its outcome.
type natsPublish struct {
	jetstream.PubAckFuture
	sent              time.Time
	confirmed, failed bool
}

func (p *natsPublisher) send(m *nats.Msg) (natsPublish, error) {
	sent := time.Now()
	future, err := p.js.PublishMsgAsync(m)
	return natsPublish{PubAckFuture: future, sent: sent}, err
}

// Publish implements Publisher.
func (p *natsPublisher) Publish(_ context.Context, body []byte) error {
	m, err := p.send(&nats.Msg{Subject: p.subject, Data: bytes.Clone(body)})
	if err == nil {
		p.inFlight <- m
	}
	return err
}

// Confirmed implements Publisher.
func (p *natsPublisher) Confirmed(ctx context.Context) error {
	if len(p.waiting) == 0 {
		p.waiting = append(p.waiting, <-p.inFlight)
	}
	for !p.waiting[0].confirmed {
		oldest := &p.waiting[0]
		p.retryTimer.Reset(natsRetryAfter)
		select {
		case <-oldest.Ok():
			oldest.confirmed = true
			continue
		case <-oldest.Err():
			oldest.failed = true
			poll.Sleep(ctx, redialPause) // let related failures arrive, to retry them together
		case <-p.retryTimer.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := p.republish(); err != nil {
			return err
		}
	}
	if sent := p.waiting[0].sent; sent.After(p.latest) {
		p.latest = sent
	}
	p.waiting = slices.Delete(p.waiting, 0, 1)
	return nil
}

// republish resends failed and lost messages. A stream without a leader may drop messages silently.
// Servers preserve order, so an unconfirmed message is lost if a later one is confirmed.
func (p *natsPublisher) republish() error {
	for range len(p.inFlight) {
		p.waiting = append(p.waiting, <-p.inFlight)
	}
	// Check newest first, so that confirms arriving during the scan do not make older messages look
	// lost.
	for i := range slices.Backward(p.waiting) {
		m := &p.waiting[i]
		if !m.confirmed && !m.failed {
			select {
			case <-m.Ok():
				m.confirmed = true
			case <-m.Err():
				m.failed = true
			default:
			}
		}
		if m.confirmed && m.sent.After(p.latest) {
			p.latest = m.sent
		}
	}
	for i, m := range p.waiting {
		if m.failed || !m.confirmed && m.sent.Before(p.latest) && time.Since(m.sent) > natsRetryAfter {
			var err error
			if p.waiting[i], err = p.send(m.Msg()); err != nil {
				return err
			}
		}
	}
	return nil
}

// Close implements Publisher.
func (p *natsPublisher) Close(context.Context) { p.conn.Close() }
