package sweep

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// The fixture writes no snapshot, so fan-out beyond maxUnwritten stays slow.
func TestDelayedFanOutDoesNotDelayOtherVhosts(t *testing.T) {
	for name, route := range map[string]struct{ exchange, properties string }{
		"dead letters":     {"", ""},
		"delayed messages": {"amq.fanout", "\x20\x00\x00\x00\x00\x0d\x07x-delayI\x00\x00\x00\x0a"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				send := func(vhost uint64, queues, messages int) {
					f.call(fsm.PutQueue{Vhost: vhost, Name: "source",
						Arguments: f.table(amqp091.Map{"x-message-ttl": int64(10), "x-dead-letter-exchange": "amq.fanout"})})
					for i := range queues {
						f.call(fsm.PutQueue{Vhost: vhost, Name: fmt.Sprint(i)})
						f.call(fsm.PutBinding{Vhost: vhost, Source: "amq.fanout", Destination: fmt.Sprint(i)})
					}
					for range messages {
						f.call(fsm.Publish{Vhost: vhost, Exchange: route.exchange, RoutingKey: "source",
							Properties: []byte(route.properties), Body: make([]byte, maxUnwritten/1000)})
					}
					time.Sleep(time.Second)
				}
				f.call(fsm.PutVhost{Name: "busy"})
				busy, _ := f.machine.Vhost("busy")
				send(busy.Number, 200, 20)
				send(1, 2, 3)
				f.wantAfter(0, "0", 3)
				if q, _ := f.machine.Queue(busy.Number, "0"); q.Messages == 0 || q.Messages == 20 {
					t.Errorf("%d of the 20 messages of the wide fan-out have arrived, want some", q.Messages)
				}
				time.Sleep(time.Minute)
				if q, _ := f.machine.Queue(busy.Number, "0"); q.Messages != 20 {
					t.Errorf("%d of the 20 messages have arrived in the end", q.Messages)
				}
			})
		})
	}
}
