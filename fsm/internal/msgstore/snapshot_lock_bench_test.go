package msgstore

import (
	"path"
	"testing"
	"time"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// BenchmarkSnapshotHold reports the longest time for which a snapshot of 5,000,000 messages in one
// queue holds the state lock, which blocks Apply. Run it with -benchtime 1x.
func BenchmarkSnapshotHold(b *testing.B) {
	const count = 5_000_000
	for b.Loop() {
		dir := b.TempDir()
		q := newBacklog(b, Options{Files: vfs.OS{}, Dir: path.Join(dir, "messages"), IndexMemoryMessages: benchIndexMemory})
		q.keep = false
		m := new(Queue)
		q.queues[1] = m
		body := make([]byte, 64)
		add := func(count int) {
			for i := range count {
				m.Append(&Content{RoutingKey: "backlog", Body: body, Hash: uint64(i)}, 0)
			}
		}
		snapshot := func(name string) {
			var longest time.Duration
			began := time.Now()
			s := q.snapshot()
			longest = time.Since(began)
			s.WithQueues = func(numbers []uint64, f func(int, *Queue)) {
				began := time.Now()
				q.withQueues(numbers, f)
				longest = max(longest, time.Since(began))
			}
			began = time.Now()
			if err := s.Persist(newTestSink(b, vfs.OS{}, dir)); err != nil {
				b.Fatal(err)
			}
			b.ReportMetric(float64(time.Since(began).Microseconds())/1000, name+"-ms")
			b.ReportMetric(float64(longest.Microseconds())/1000, name+"-hold-ms")
		}
		add(count)
		snapshot("first")
		add(1)
		snapshot("second") // caches the file ranges of the records that the first snapshot wrote
		add(1)
		m.Remove(count / 2)
		snapshot("next")
		snapshot("unchanged")
	}
}
