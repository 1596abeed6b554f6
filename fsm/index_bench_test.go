package fsm

import (
	"math/rand/v2"
	"path"
	"runtime"
	"testing"
	"time"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// BenchmarkIndex reports the index memory per message whose body is only on disk, before and after
// many acknowledgements, and the time to list and acknowledge a message. Run it with -benchtime 1x.
func BenchmarkIndex(b *testing.B) {
	plain := properties(nil, 2)
	for _, of := range []struct {
		name        string
		count, size int
		properties  []byte
		memory      int // number of messages whose index stays on the heap
	}{
		{"1000000-of-64", 1_000_000, 64, plain, 1 << 30},
		{"1000000-of-any-size", 1_000_000, 0, append(plain[:len(plain):len(plain)], make([]byte, 100)...), 1 << 30},
		{"3000000-of-64", 3_000_000, 64, plain, 1 << 30},
		{"3000000-of-64-paged", 3_000_000, 64, plain, 1},
		{"10000000-of-64-paged", 10_000_000, 64, plain, 1},
	} {
		b.Run(of.name, func(b *testing.B) {
			for b.Loop() {
				benchmarkIndex(b, of.count, of.size, of.memory, of.properties)
			}
		})
	}
}

func benchmarkIndex(b *testing.B, count, size, memory int, properties []byte) {
	dir := b.TempDir()
	snapshots := openSnapshots(b, vfs.OS{}, path.Join(dir, "snapshots"), 2)
	heap := func() float64 {
		runtime.GC()
		runtime.GC() // collect what finalizers released
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	before := heap()
	m := New(Options{Files: vfs.OS{}, Dir: path.Join(dir, "messages"), BodyMemory: 1, IndexMemoryMessages: memory})
	index := uint64(1)
	q := mustApply(b, m, index, PutQueue{Vhost: 1, Name: "orders.paid.europe", Durable: true})[0].Queue
	random := rand.New(rand.NewPCG(1, 2))
	snapshot := func() {
		saveSnapshot(b, m, snapshots, index)
	}
	for n := 0; n < count; n += benchBatch {
		index++
		of := size
		if of == 0 {
			of = random.IntN(200)
		}
		p := &Publish{Vhost: 1, RoutingKey: "orders.paid.europe", Properties: properties, Body: make([]byte, of)}
		if _, err := m.Apply(index, 1, benchEntry(index, p, benchBatch)); err != nil {
			b.Fatal(err)
		}
		if n%100_000 == 0 {
			snapshot()
		}
	}
	snapshot()
	b.ReportMetric((heap()-before)/float64(count), "heap-B/message")
	b.ReportMetric(float64(m.Totals().IndexPagedBytes)/float64(count), "paged-B/message")
	per := func(name string, messages int, began time.Time) {
		b.ReportMetric(float64(time.Since(began).Nanoseconds())/float64(messages), name)
	}
	messages := &stateOf(m).queues[q].messages
	began := time.Now()
	for at := uint64(1); at < uint64(count); {
		_, at, _ = messages.List(at, 1000, 1<<30, nil)
	}
	per("list-ns/message", count, began)
	began = time.Now()
	for n := uint64(1); n < 100_000; n += 100 { // interleaved, as two consumers would acknowledge
		var runs []Run
		for at := n; at < n+100; at += 2 {
			runs = append(runs, Run{From: at, To: at})
		}
		messages.RemoveRuns(runs)
		for i := range runs {
			runs[i] = Run{From: runs[i].From + 1, To: runs[i].To + 1}
		}
		messages.RemoveRuns(runs)
	}
	per("in-order-ack-ns/message", 100_000, began)
	began = time.Now()
	for range 100_000 {
		messages.Remove(random.Uint64N(uint64(count)))
	}
	per("random-ack-ns/message", 100_000, began)
	b.ReportMetric(float64(messages.MemoryUsage().Index)/float64(messages.Len()), "then-B/message")
	index++
	mustApply(b, m, index, Mark{Queue: q, Upto: 1})
	began = time.Now()
	snapshot()
	b.ReportMetric(float64(time.Since(began).Microseconds())/1000, "next-snapshot-ms")
	b.ReportMetric(float64(messages.MemoryUsage().Index)/float64(messages.Len()), "packed-again-B/message")
	_ = m.Close()
}
