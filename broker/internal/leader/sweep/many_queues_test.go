package sweep

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestVhostsShareEntriesForDelayedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		delay := func(name string, ms int) {
			f.call(fsm.PutVhost{Name: name})
			v, _ := f.machine.Vhost(name)
			f.call(fsm.Publish{Vhost: v.Number, Properties: f.properties(amqp091.Properties{Headers: amqp091.Map{"x-delay": ms}})})
		}
		for i := range 100 {
			delay(fmt.Sprint(i), 1000)
		}
		delay("deleted", 3_600_000)
		f.call(fsm.DeleteVhost{Name: "deleted"})
		f.latency.Store(int64(time.Microsecond))
		if n := f.entriesDuring(2 * time.Second); n > 2 || f.machine.Totals().Released != 100 {
			t.Errorf("%d of 100 messages were released in %d entries", f.machine.Totals().Released, n)
		}
		if at := f.sweeper.release.earliest(); at != never {
			t.Errorf("the deleted vhost is still scheduled at %d", at)
		}
	})
}

func TestManyQueuesShareBoundedEntries(t *testing.T) {
	const queues = 2*roundQueues + 1
	for key, value := range map[string]int{"max-length": 0, "message-ttl": 10, "expires": 10} {
		t.Run(key, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				for i := range queues {
					f.client.Post(fsm.PutQueue{Vhost: 1, Name: fmt.Sprint(i)})
					f.client.Post(fsm.Publish{Vhost: 1, RoutingKey: fmt.Sprint(i)})
				}
				f.latency.Store(int64(time.Microsecond))
				f.call(fsm.PutPolicy{Vhost: 1, Name: "p", ApplyTo: "queues", Definition: f.table(amqp091.Map{key: value})})
				if n := f.entriesDuring(15 * time.Millisecond); n > 20 || f.machine.Totals().Messages > 0 {
					t.Errorf("%d messages are left after %d entries", f.machine.Totals().Messages, n)
				}
			})
		})
	}
}
