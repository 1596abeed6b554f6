package chaos

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
)

// starvedSession is a live session whose consumers never receive a message.
type starvedSession struct{ clients.Session }

func (s starvedSession) Consume(context.Context, string, int) (clients.Consumer, error) {
	return s, nil
}

func (starvedSession) Next(ctx context.Context) (*clients.Delivery, error) {
	<-ctx.Done()
	return nil, nil
}

// A consumer that never receives a ready message is a violation, unless a fault starts before the
// delivery is overdue.
func TestStarvedConsumerIsAViolation(t *testing.T) {
	for _, c := range []struct {
		nextFault     time.Duration // time from subscribing to the next fault
		wantViolation bool
	}{{1500 * time.Millisecond, true}, {500 * time.Millisecond, false}} {
		synctest.Test(t, func(t *testing.T) {
			a := &agent{workload: &workload{history: history.New()}}
			a.begin(t.Context())
			defer a.phases.end()
			time.AfterFunc(c.nextFault, func() { a.activity.set(true) })
			a.measureFirstDelivery(starvedSession{}, "c")
			found, _ := a.history.Finish(nil)
			if c.wantViolation != strings.Contains(strings.Join(found, ""), "was not delivered") {
				t.Errorf("next fault after %v: got violations %q", c.nextFault, found)
			}
		})
	}
}

func TestStallExtendsFirstDeliveryTimeout(t *testing.T) {
	for stall, want := range map[time.Duration]time.Duration{0: firstDeliveryTimeout, 3 * time.Second: 3*time.Second + firstDeliveryTimeout, time.Hour: maxStall} {
		synctest.Test(t, func(t *testing.T) {
			a := &agent{workload: &workload{history: history.New(), rate: 500}}
			a.begin(t.Context())
			defer a.phases.end()
			go func() {
				for poll.Sleep(t.Context(), stall); poll.Sleep(t.Context(), time.Millisecond); {
					a.confirmed.Add(1)
				}
			}()
			began := time.Now()
			if _, overdue := a.awaitDelivery(starvedSession{}); !overdue || time.Since(began) != want {
				t.Errorf("stall of %v: overdue %t after %v, want %v", stall, overdue, time.Since(began), want)
			}
		})
	}
}
