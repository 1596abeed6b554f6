package fsm

import (
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// BenchmarkOneEntry measures how long the most expensive entries that a client can cause block
// Apply. One operation is one entry.
func BenchmarkOneEntry(b *testing.B) {
	b.Run("route by 43,000 headers", func(b *testing.B) {
		m := New(Options{})
		names := func(letter byte) (fields []byte) { // three bytes per field: a one-letter name and a void value
			for range 43_000 {
				fields = append(fields, 1, letter, 'V')
			}
			return fields
		}
		arguments := append((&table.Field{Name: "x-match", Tag: 'S', Value: []byte("any")}).Append(nil), names('a')...)
		mustApply(b, m, 1, PutQueue{Vhost: 1, Name: "q", Durable: true}, PutBinding{Vhost: 1, Source: "amq.headers", Destination: "q", Arguments: arguments})
		publish := &Publish{Vhost: 1, Exchange: "amq.headers", Properties: properties(names('b'), 2)}
		index := uint64(1)
		for b.Loop() {
			index++
			mustApply(b, m, index, publish)
		}
	})
	b.Run("end 4,096 of 1,600,000 messages that are due", func(b *testing.B) {
		m := New(Options{})
		q := mustApply(b, m, 1, PutQueue{Vhost: 1, Name: "q", Durable: true})[0].Queue
		some := make([]Command, 8000)
		for i := range some {
			some[i] = &Publish{Vhost: 1, RoutingKey: "q", Properties: []byte{expirationFlag >> 8, 0, 1, '1'}}
		}
		index := uint64(1)
		for range 200 {
			index++
			mustApply(b, m, index, some...)
		}
		for b.Loop() {
			b.StopTimer()
			index++
			due := m.ExpiredIn(q, m.Clock()+1000, 4096)
			var runs []Run
			for _, sequence := range due {
				runs = append(runs, Run{From: sequence, To: sequence})
			}
			b.StartTimer()
			mustApply(b, m, index, &Expire{Queue: q, Runs: runs})
		}
	})
	b.Run("publish 100 to a queue whose limit was lowered by 500,000", func(b *testing.B) {
		p := &Publish{Vhost: 1, RoutingKey: "q", Properties: []byte{0, 0}}
		for b.Loop() {
			b.StopTimer()
			m := New(Options{})
			mustApply(b, m, 1, PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-dead-letter-exchange", "amq.fanout")})
			for index := uint64(2); index < 502; index++ {
				if _, err := m.Apply(index, 1, benchEntry(index, p, 1000)); err != nil {
					b.Fatal(err)
				}
			}
			mustApply(b, m, 502, PutPolicy{Vhost: 1, Name: "p", Pattern: "q", ApplyTo: "all", Definition: encodeTable("max-length", int32(10))})
			b.StartTimer()
			if _, err := m.Apply(503, 1, benchEntry(503, p, 100)); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("drop 1,000 of a priority beside 65,000 that are unacknowledged", func(b *testing.B) {
		m := New(Options{})
		q := mustApply(b, m, 1, PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-max-priority", int32(5), "x-max-length", int32(10))})[0].Queue
		index := uint64(2)
		mustApply(b, m, index, &Claim{Queue: q, More: 65_000, From: 1})
		publish := func(n int, priority byte) {
			some := make([]Command, n)
			for i := range some {
				some[i] = &Publish{Vhost: 1, RoutingKey: "q", Properties: []byte{(deliveryModeFlag | priorityFlag) >> 8, 0, 2, priority}}
			}
			index++
			mustApply(b, m, index, some...)
		}
		publish(65_000, 0)
		publish(10, 1)
		for b.Loop() {
			publish(1000, 1)
		}
	})
}
