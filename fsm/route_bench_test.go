package fsm

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// forEachShape runs a benchmark for each shape, with 10,000 and 100,000 bindings.
func forEachShape(b *testing.B, run func(b *testing.B, s routeShape, bindings int)) {
	for _, s := range routeShapes() {
		for _, n := range []int{10_000, 100_000} {
			b.Run(fmt.Sprint(s.name, "/", n), func(b *testing.B) { run(b, s, n) })
		}
	}
}

func reachableBytes() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}

// BenchmarkRoute routes a message to one queue. It also reports the memory of a binding.
func BenchmarkRoute(b *testing.B) {
	forEachShape(b, func(b *testing.B, s routeShape, n int) {
		m := New(Options{})
		mustApply(b, m, 1, s.queues()...)
		before := reachableBytes()
		mustApply(b, m, 2, s.bindings(n, shapeQueues)...)
		size := (reachableBytes() - before) / float64(n)
		messages := make([]*Publish, 1024)
		for i := range messages {
			messages[i] = s.publish(i * 97 % n)
		}
		e := stateOf(m).vhosts[1].exchanges["x"]
		b.ReportAllocs()
		for i := 0; b.Loop(); i++ {
			p := messages[i%len(messages)]
			if found := stateOf(m).route(e, p.RoutingKey, p.Properties, fromPublisher); len(found) != 1 {
				b.Fatal(len(found))
			}
		}
		b.ReportMetric(size, "B/binding")
	})
}

// BenchmarkBindings times the creation of all bindings, which lead to one queue, and three ways to
// remove them.
func BenchmarkBindings(b *testing.B) {
	forEachShape(b, func(b *testing.B, s routeShape, n int) {
		bind := s.bindings(n, 1)
		var unbind []Command
		for _, c := range bind {
			unbind = append(unbind, DeleteBinding(c.(PutBinding)))
		}
		for name, commands := range map[string][]Command{"bind": bind, "unbind": unbind,
			"delete-queue": {DeleteQueue{Vhost: 1, Name: "q0"}}, "delete-exchange": {DeleteExchange{Vhost: 1, Name: "x"}}} {
			b.Run(name, func(b *testing.B) {
				for b.Loop() {
					b.StopTimer()
					m := New(Options{})
					mustApply(b, m, 1, s.queues()...)
					if name != "bind" {
						mustApply(b, m, 2, bind...)
					}
					runtime.GC()
					b.StartTimer()
					mustApply(b, m, 3, commands...)
				}
			})
		}
	})
}

// BenchmarkRouteToOneQueue routes a message past many bindings that all lead to one queue. Except at
// the hash exchange, they all match.
func BenchmarkRouteToOneQueue(b *testing.B) {
	for _, kind := range []string{route.Direct, route.Fanout, route.Topic, route.Headers, route.ModulusHash} {
		for _, n := range []int{10_000, 100_000} {
			b.Run(fmt.Sprint(kind, "/", n), func(b *testing.B) {
				s := routeShape{kind: kind, binding: func(i int) (string, []any) { return "k", []any{"x-n", int32(i)} }}
				m := New(Options{})
				mustApply(b, m, 1, append(s.queues(), s.bindings(n, 1)...)...)
				e := stateOf(m).vhosts[1].exchanges["x"]
				for b.Loop() {
					if found := stateOf(m).route(e, "k", nil, fromPublisher); len(found) != 1 {
						b.Fatal(len(found))
					}
				}
			})
		}
	}
}
