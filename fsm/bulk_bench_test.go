package fsm

import (
	"fmt"
	"testing"
	"time"
)

// BenchmarkMillionMessages reports the best and worst time, in ms, for which one command blocks
// Apply on a queue of 1,000,000 messages. Run it with -benchtime 3x.
func BenchmarkMillionMessages(b *testing.B) {
	const count = 1_000_000
	all := []Run{{From: 1, To: count}}
	var half []Run
	for s := uint64(2); s <= count; s += 2 {
		half = append(half, Run{From: s, To: s})
	}
	for _, c := range []struct {
		name    string
		command func(queue uint64) Command
		removed uint64
	}{
		{"purge", func(q uint64) Command { return Purge{Queue: q} }, count},
		{"purge-few-unacked", func(q uint64) Command { return Purge{Queue: q, Held: []Run{{From: 1, To: 1}, {From: 500, To: 2500}}} }, count - 2002},
		{"purge-all-but-one-unacked", func(q uint64) Command { return Purge{Queue: q, Held: []Run{{From: 1, To: count - 1}}} }, 1},
		{"purge-every-other-unacked", func(q uint64) Command { return Purge{Queue: q, Held: half} }, count / 2},
		{"delete", func(uint64) Command { return DeleteQueue{Vhost: 1, Name: "q"} }, count},
		{"delete-every-other-unacked", func(uint64) Command { return DeleteQueue{Vhost: 1, Name: "q", Held: half} }, count / 2},
		{"acknowledge", func(q uint64) Command { return &Settle{Queue: q, Runs: all} }, count},
		{"acknowledge-every-other", func(q uint64) Command { return &Settle{Queue: q, Runs: half} }, count / 2},
		{"time-to-live-by-policy", func(uint64) Command {
			return PutPolicy{Vhost: 1, Name: "p", Pattern: "q", ApplyTo: "all", Definition: encodeTable("message-ttl", int64(0))}
		}, 0},
		{"return", func(q uint64) Command { return &Settle{Queue: q, Kind: Return, Runs: all} }, count},
	} {
		b.Run(c.name, func(b *testing.B) {
			best, worst := time.Hour, time.Duration(0)
			for range b.N {
				m := New(Options{})
				q := mustApply(b, m, 1, PutQueue{Vhost: 1, Name: "q", Durable: true})[0].Queue
				p := &Publish{Vhost: 1, RoutingKey: "q", Properties: properties(nil, 2), Body: make([]byte, 16)}
				index := uint64(1)
				for range 1000 {
					index++
					if _, err := m.Apply(index, 1, benchEntry(index, p, count/1000)); err != nil {
						b.Fatal(err)
					}
				}
				var e Batch
				e.Begin(1, index+1, 0, 4<<20)
				e.Append(c.command(q))
				entry := e.Finish()
				start := time.Now()
				r, err := m.Apply(index+1, 1, entry)
				took := time.Since(start)
				if err != nil || r[0].Messages != c.removed {
					b.Fatal(fmt.Sprint(r, err))
				}
				best, worst = min(best, took), max(worst, took)
			}
			b.ReportMetric(float64(best.Microseconds())/1000, "best-ms")
			b.ReportMetric(float64(worst.Microseconds())/1000, "worst-ms")
		})
	}
}
