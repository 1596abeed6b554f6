package amqp10

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/convert"
	"github.com/warrenmq/warren/protocol/amqp10"
)

func init() { firstSerial = math.MaxUint32 - 2 } // every test wraps the server's counters

func FuzzParseAddress(f *testing.F) {
	for _, seed := range []string{"", "/", "q", "/queues/a%2Fb", "/amq/queue/q", "/exchanges/x/k", "/exchange/x", "/topic/%"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		a, err := parseAddress(text)
		if err != nil {
			if !is(err, amqp10.InvalidField) {
				t.Fatal(err)
			}
			return
		}
		canonical := "/queues/"
		if a.keyInSubject = false; a.exchange != "" {
			canonical = "/exchanges/" + convert.Escape(a.exchange) + "/"
		}
		if again, err := parseAddress(canonical + convert.Escape(a.key)); again != a || err != nil {
			t.Fatalf("%+v became %+v, %v", a, again, err)
		}
	})
}

func TestCollectBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const unit = 2 * freeCollectBytes
		b := collectBudget{limit: 4 * unit}
		var within, exempt, other, waiter collectAccount
		ctx, cancel := context.WithCancel(t.Context())
		acquire := func(a *collectAccount, vhost string, bytes int, wait time.Duration, ok bool) {
			t.Helper()
			start := time.Now()
			if err := b.acquire(ctx, a, vhost, bytes); (err == nil) != ok || time.Since(start).Round(time.Second) != wait {
				t.Fatalf("got %v after %v", err, time.Since(start))
			}
		}
		acquire(&within, "a", 4*unit, 0, true)
		acquire(&exempt, "a", unit, 0, true)
		acquire(&other, "b", unit, 0, true)
		acquire(&waiter, "a", freeCollectBytes, 0, true)
		acquire(&waiter, "a", 1, collectTimeout, false)
		time.AfterFunc(time.Second, func() { b.release(&within, "a", 4*unit) })
		acquire(&waiter, "a", 1, time.Second, true)
		time.AfterFunc(time.Second, func() { b.release(&exempt, "a", unit) })
		acquire(&waiter, "a", 9*unit, time.Second, true)
		time.AfterFunc(time.Second, cancel)
		acquire(&exempt, "a", unit, time.Second, false)
		b.release(&waiter, "a", waiter.bytes)
		if b.release(&other, "b", unit); b.bytes != 0 || len(b.exempt) != 0 {
			t.Fatalf("%d bytes and %d exemptions remain", b.bytes, len(b.exempt))
		}
	})
}
