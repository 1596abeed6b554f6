package bench

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/cmd/internal/ledger"
)

// openConsumer connects a consumer and returns a function that consumes until its context is
// cancelled.
func (r *run) openConsumer(ctx context.Context, number int) (func(context.Context), error) {
	starting, cancel := context.WithTimeout(ctx, r.o.Timeout)
	defer cancel()
	queue := number % len(r.topology.Queues)
	c, err := r.o.Protocol.Consumer(starting, fmt.Sprintf("warren bench consumer %d", number), r.topology.Queues[queue], r.o.Prefetch)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) {
		defer r.close(c)
		r.consume(ctx, c, r.ledgers[queue%len(r.ledgers)])
	}, nil
}

func (r *run) consume(ctx context.Context, c Consumer, account *ledger.Ledger) {
	latencies := newHistogram()
	err := c.Consume(ctx, func(body []byte, redelivered bool) {
		if s, ok := ledger.Read(body); ok && account.Delivered(s, redelivered) {
			now := r.now()
			_ = latencies.RecordValue((now - s.Sent) / 1e3)
			r.lastDelivery.Store(now)
			r.consumed.Add(1)
		}
	})
	if err != nil {
		r.fail(err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.endToEnd.Merge(latencies)
}
