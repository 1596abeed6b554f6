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

// A message can acquire a costly route after it was accepted.
func TestCostlyRouteWaitsUntilTheLimitAllowsIt(t *testing.T) {
	keys := make([]any, 5000)
	for i := range keys {
		keys[i] = fmt.Sprint(i)
	}
	for name, c := range map[string]struct {
		exchange, strategy string
		delay              int32
	}{
		"dead letter":          {"", "at-most-once", 0},
		"retained dead letter": {"", "at-least-once", 0},
		"delayed message":      {"later", "at-most-once", 10},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				for level := range fsm.MaxFeatureLevel() {
					f.call(fsm.RaiseFeatureLevel{Level: level + 1})
				}
				f.call(fsm.PutLimit{Vhost: 1, Name: "max-transaction-copies", Value: 1})
				f.call(fsm.PutQueue{Vhost: 1, Name: "q"})
				f.call(fsm.PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "q"})
				f.call(fsm.PutExchange{Vhost: 1, Name: "later", Type: "x-delayed-message", Arguments: f.table(amqp091.Map{"x-delayed-type": "fanout"})})
				f.call(fsm.PutBinding{Vhost: 1, Source: "later", Kind: fsm.ToExchange, Destination: "amq.fanout"})
				f.call(fsm.PutQueue{Vhost: 1, Name: "source", Arguments: f.table(amqp091.Map{"x-message-ttl": int64(10),
					"x-dead-letter-exchange": "amq.fanout", "x-dead-letter-strategy": c.strategy, "x-overflow": "reject-publish"})})
				for i := range 120 {
					f.call(fsm.PutExchange{Vhost: 1, Name: fmt.Sprint(i), Type: "direct"})
					f.call(fsm.PutBinding{Vhost: 1, Source: "amq.fanout", Kind: fsm.ToExchange, Destination: fmt.Sprint(i)})
				}
				for _, cc := range [][]any{nil, keys} {
					properties, err := amqp091.AppendProperties(nil, &amqp091.Properties{Headers: amqp091.Map{"x-delay": c.delay, "CC": cc}})
					p := &fsm.Publish{Vhost: 1, Exchange: c.exchange, RoutingKey: "source", Properties: properties}
					if err == nil && cc != nil {
						p.Body = make([]byte, fsm.MaxInlineBody+1)
						err = f.client.SendParts(t.Context(), p, fsm.Session{Term: 1, Number: 1}, 1)
					}
					if err != nil {
						t.Fatal(err)
					}
					f.call(p)
				}
				f.wantAfter(3*time.Second, "q", 1)
				if n := f.machine.Totals().UploadBytes; n > 0 {
					t.Errorf("%d bytes of uploads remain", n)
				}
				f.call(fsm.PutLimit{Vhost: 1, Name: "max-transaction-copies", Value: 1_000_000})
				f.wantAfter(time.Minute, "q", 2)
			})
		})
	}
}

func TestDeadLettersWaitForTheDiskOfASharedCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.call(fsm.PutVhost{Name: "other"})
		other, _ := f.machine.Vhost("other")
		f.client.ForVhost(other.Number)
		f.call(fsm.PutQueue{Vhost: 1, Name: "dead"})
		f.call(fsm.PutQueue{Vhost: 1, Name: "q", Arguments: f.table(amqp091.Map{
			"x-message-ttl": int64(10), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})})
		for range 50 {
			f.call(fsm.Publish{Vhost: 1, RoutingKey: "q", Body: make([]byte, maxUnwritten/100)})
		}
		time.Sleep(time.Second)
		if q, _ := f.machine.Queue(1, "dead"); q.Messages == 0 || q.Messages == 50 {
			t.Errorf("%d of the 50 dead letters have arrived, want some", q.Messages)
		}
		f.wantAfter(time.Minute, "dead", 50)
	})
}
