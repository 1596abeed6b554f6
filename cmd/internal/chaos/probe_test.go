package chaos

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/cmd/internal/chaos/clients"
)

// forgotten is a session whose consumers get nothing, though it lives.
type forgotten struct{ clients.Session }

func (s forgotten) Consume(context.Context, string, int) (clients.Consumer, error) { return s, nil }

func (forgotten) Next(ctx context.Context) (*clients.Delivery, error) {
	<-ctx.Done()
	return nil, nil
}

// TestAForgottenConsumerIsFound although the next harm begins long before anybody would give up.
func TestAForgottenConsumerIsFound(t *testing.T) {
	for _, c := range []struct {
		harmed time.Duration // after the consumer is there
		finds  bool
	}{{1500 * time.Millisecond, true}, {500 * time.Millisecond, false}} {
		synctest.Test(t, func(t *testing.T) {
			a := &agent{workload: &workload{history: history.New()}}
			a.begin(t.Context())
			defer a.phases.end()
			time.AfterFunc(c.harmed, func() { a.quiet.set(true) })
			a.firstDelivery(forgotten{}, "c")
			found, _ := a.history.Finish(nil)
			if c.finds != strings.Contains(strings.Join(found, ""), "had not come") {
				t.Errorf("with the next harm after %v it finds %q", c.harmed, found)
			}
		})
	}
}

func TestAStallDoesNotCountAgainstANewConsumer(t *testing.T) {
	for stall, want := range map[time.Duration]time.Duration{0: servedWithin, 3 * time.Second: 3*time.Second + servedWithin, time.Hour: maxStandstill} {
		synctest.Test(t, func(t *testing.T) {
			a := &agent{workload: &workload{history: history.New(), rate: 500}}
			a.begin(t.Context())
			defer a.phases.end()
			go func() {
				for pause(t.Context(), stall); pause(t.Context(), time.Millisecond); {
					a.confirmed.Add(1)
				}
			}()
			began := time.Now()
			if _, overdue := a.awaitServed(forgotten{}); !overdue || time.Since(began) != want {
				t.Errorf("stall of %v: overdue %t after %v, want %v", stall, overdue, time.Since(began), want)
			}
		})
	}
}
