package bench

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// stallingConsumer is a fake protocol with one queue. Its consumer stalls once.
type stallingConsumer struct {
	delayedConfirms
	queue chan []byte
}

const stall = 300 * time.Millisecond

func (p stallingConsumer) Publisher(context.Context, string, Address, int, int) (Publisher, error) {
	return p, nil
}

func (p stallingConsumer) Publish(ctx context.Context, body []byte) error {
	p.queue <- bytes.Clone(body)
	return p.delayedConfirms.Publish(ctx, body)
}

func (p stallingConsumer) Consumer(context.Context, string, string, int) (Consumer, error) {
	return p, nil
}

func (p stallingConsumer) Consume(ctx context.Context, handle func([]byte, bool)) error {
	for n := 1; ; n++ {
		select {
		case body := <-p.queue:
			handle(body, false)
			if n == 10 {
				time.Sleep(stall)
			}
		case <-ctx.Done():
			return nil
		}
	}
}

func TestDeliveryGapIsSeparateFromConfirmGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		load := Load{Publishers: 1, Consumers: 1, Queues: 1, Window: 1, Prefetch: 1, Size: 256, Rate: 50}
		protocol := stallingConsumer{delayedConfirms{sent: make(chan time.Time, 1)}, make(chan []byte, 100)}
		r, err := Run(t.Context(), Options{Load: load, Duration: time.Second, Timeout: time.Second, Protocol: protocol})
		if err != nil || r.ConsumerGapMS != float64(stall.Milliseconds()) || r.PublisherGapMS != 20 {
			t.Errorf("got gaps of %v ms and %v ms, %v; want %v between deliveries and 20 ms between confirms",
				r.ConsumerGapMS, r.PublisherGapMS, err, stall)
		}
	})
}
