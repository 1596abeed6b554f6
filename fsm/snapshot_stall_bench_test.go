package fsm

import (
	"fmt"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// BenchmarkSnapshotStall measures the latency of applying 1,000 small entries per second during
// snapshots, and the duration of those snapshots, with 5,000,000 messages in one queue and with
// 100,000 empty queues. The first snapshot writes everything, and the "without" round is the
// baseline. Run it with -benchtime 1x.
func BenchmarkSnapshotStall(b *testing.B) {
	for _, of := range []struct{ messages, queues int }{{5_000_000, 1}, {0, 100_000}} {
		b.Run(fmt.Sprintf("%d-messages-%d-queues", of.messages, of.queues), func(b *testing.B) {
			for b.Loop() {
				dir := b.TempDir()
				m := New(Options{Files: vfs.OS{}, Dir: path.Join(dir, "messages")})
				index := uint64(0)
				for i := range of.queues {
					index++
					mustApply(b, m, index, PutQueue{Vhost: 1, Name: fmt.Sprintf("q-%d", i), Durable: true})
				}
				p := &Publish{Vhost: 1, RoutingKey: "q-0", Properties: properties(nil, 2), Body: make([]byte, 64)}
				for left := of.messages; left > 0; left -= benchBatch {
					index++
					if _, err := m.Apply(index, 1, benchEntry(index, p, min(benchBatch, left))); err != nil {
						b.Fatal(err)
					}
				}
				for _, name := range []string{"without", "first", "second", "third"} {
					stalls, took := applyDuring(b, m, &index, p, func() error {
						if name == "without" {
							<-time.After(2 * time.Second)
							return nil
						}
						s, err := m.takeSnapshot()
						if err != nil {
							return err
						}
						defer s.release()
						return s.Persist(newTestSink(b, vfs.OS{}, dir))
					})
					b.ReportMetric(float64(took.Microseconds())/1000, name+"-ms")
					b.ReportMetric(float64(stalls[len(stalls)-1].Microseconds())/1000, name+"-longest-apply-ms")
					b.ReportMetric(float64(stalls[len(stalls)*99/100].Microseconds())/1000, name+"-p99-apply-ms")
				}
				must(b, m.Close())
			}
		})
	}
}

// applyDuring applies one entry per millisecond while snapshot runs. It returns the sorted
// latencies, measured from when each entry was due, and the snapshot's duration.
func applyDuring(b *testing.B, m *Machine, index *uint64, p *Publish, snapshot func() error) (stalls []time.Duration, took time.Duration) {
	done := make(chan error, 1)
	began := time.Now()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	go func() { done <- snapshot() }()
	for {
		select {
		case err := <-done:
			must(b, err)
			took = time.Since(began)
			slices.Sort(stalls)
			return stalls, took
		case due := <-tick.C:
			*index++
			if _, err := m.Apply(*index, 1, benchEntry(*index, p, 1)); err != nil {
				b.Fatal(err)
			}
			stalls = append(stalls, time.Since(due))
		}
	}
}
