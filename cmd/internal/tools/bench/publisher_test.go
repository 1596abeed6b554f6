package bench

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// delayedConfirms is a fake protocol that confirms each message after 10 ms.
type delayedConfirms struct {
	Protocol
	sent chan time.Time
}

func (p delayedConfirms) Declare(context.Context, Topology) error { return nil }
func (p delayedConfirms) Delete(context.Context, Topology) error  { return nil }
func (p delayedConfirms) Publisher(context.Context, string, Address, int, int) (Publisher, error) {
	return p, nil
}
func (p delayedConfirms) Publish(context.Context, []byte) error { p.sent <- time.Now(); return nil }
func (p delayedConfirms) Confirmed(context.Context) error {
	time.Sleep(time.Until((<-p.sent).Add(10 * time.Millisecond)))
	return nil
}
func (p delayedConfirms) Close(context.Context) {}

// The time that a publisher is blocked by its limit on unconfirmed messages counts as latency only
// if the run has a fixed rate, which gives each message a scheduled send time.
func TestLatencyOfAFullWindow(t *testing.T) {
	for _, c := range []struct{ rate, p50, confirmed float64 }{{0, 10, 100}, {50, 10, 50}, {200, 250, 100}} {
		synctest.Test(t, func(t *testing.T) {
			r, err := Run(t.Context(), Options{Load: Load{Publishers: 1, Queues: 1, Window: 1, Prefetch: 1, Size: 256, Rate: c.rate}, Duration: time.Second,
				Timeout: time.Second, Protocol: delayedConfirms{sent: make(chan time.Time, 1)}})
			if err != nil {
				t.Fatal(err)
			}
			if p50 := r.ConfirmMS.P50; p50 < c.p50*0.95 || p50 > c.p50*1.1 || r.ConfirmedPerSecond < c.confirmed*0.95 || r.ConfirmedPerSecond > c.confirmed*1.05 {
				t.Errorf("at %v/s: p50 %v ms, want %v; %v confirmed/s, want %v", c.rate, p50, c.p50, r.ConfirmedPerSecond, c.confirmed)
			}
		})
	}
}
