package fsm

import (
	"fmt"
	"testing"
)

// BenchmarkRoute routes a message to one queue through an exchange with 100,000 bindings.
func BenchmarkRoute(b *testing.B) {
	const bindings, queues = 100_000, 1_000
	for kind, pattern := range map[string]string{"amq.direct": "order.%d.new", "amq.topic": "order.%d.*"} {
		b.Run(kind, func(b *testing.B) {
			m := New(Options{})
			var all []Command
			for i := range queues {
				all = append(all, PutQueue{Vhost: 1, Name: fmt.Sprint("q", i), Durable: true})
			}
			for i := range bindings {
				all = append(all, PutBinding{Vhost: 1, Source: kind, Destination: fmt.Sprint("q", i%queues), Key: fmt.Sprintf(pattern, i)})
			}
			mustApply(b, m, 1, all...)
			var keys []string
			for i := range 1024 {
				keys = append(keys, fmt.Sprintf("order.%d.new", i*97%bindings))
			}
			e, plain := m.state.vhosts[1].exchanges[kind], properties(nil, 2)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				if found := m.state.route(e, keys[i%len(keys)], plain, fromPublisher); len(found) != 1 {
					b.Fatal(len(found))
				}
			}
		})
	}
}
