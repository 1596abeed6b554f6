package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/ledger"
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
	var last, gap int64 // time of the previous delivery, or 0; longest time between two
	err := c.Consume(ctx, func(body []byte, redelivered bool) {
		if s, ok := ledger.Read(body); ok && account.Delivered(s, redelivered) {
			now := r.now()
			_ = latencies.RecordValue((now - s.Sent) / 1e3)
			if r.timeline != nil {
				r.timeline.add(time.Duration(s.Sent), time.Duration(now-s.Sent))
			}
			if last > 0 {
				gap = max(gap, now-last)
			}
			last = now
			r.lastDelivery.Store(now)
			r.consumed.Add(1)
		}
	})
	if err != nil {
		r.fail(err)
	}
	if last > 0 { // Deliveries to this consumer may have stopped for good.
		storeMax(&r.consumerGap, max(gap, r.lastDelivery.Load()-last))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.endToEnd.Merge(latencies)
}
