package fsm

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"weak"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// verifyMemory compares the machine's memory accounting with the memory actually in use.
func (m *Machine) verifyMemory() error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var total msgstore.MemoryUsage
	queues := slices.Clone(stateOf(m).pendingQueues())
	for e := stateOf(m).byNumber.Front(); e != nil; e = e.Next() {
		queues = append(queues, e.Value.(*queue))
	}
	for _, q := range queues {
		if err := q.messages.VerifyMemory(); err != nil {
			return fmt.Errorf("queue %d: %w", q.number, err)
		}
		usage := q.messages.MemoryUsage()
		if usage != q.memoryUsage {
			return fmt.Errorf("queue %d: state tracks %+v, want %+v", q.number, q.memoryUsage, usage)
		}
		total.Add(usage)
	}
	if total != stateOf(m).memory {
		return fmt.Errorf("state tracks %+v, want %+v", stateOf(m).memory, total)
	}
	return nil
}

// After a snapshot, cached bodies stay within their budget, which shrinks when the index needs the
// memory.
func TestSnapshotEvictsBodies(t *testing.T) {
	// The index of 100 messages fits in one chunk of 128 slots.
	const each, index = 100 + msgstore.ContentBytes, msgstore.ChunkBytes + 128*40
	for _, c := range []struct {
		memory int64
		want   uint64
	}{{0, 4000}, {index + 3000, 3000}, {1, 500}} {
		mem := vfs.NewMem()
		snapshots := openSnapshots(t, mem, "/data/snapshots", 2)
		m := New(Options{Files: mem, Dir: "/data/messages", BodyMemory: 4000, Memory: c.memory})
		applyTo(t, 1, []Command{PutQueue{Vhost: 1, Name: "q", Durable: true}}, m)
		for i := range uint64(100) {
			applyTo(t, 2+i, []Command{Publish{Vhost: 1, RoutingKey: "q", Properties: []byte{0, 0}, Body: make([]byte, 98)}}, m)
		}
		if memory, unwritten := m.Bodies(); memory != 100*each || unwritten != 100*each {
			t.Fatalf("before the snapshot: %d bytes in memory, %d unwritten; want all messages in both", memory, unwritten)
		}
		for round := range uint64(2) { // round 0 writes the bodies to files; round 1 finds them already written
			sink, err := snapshots.Create(1, 101+round, 1, raft.Configuration{}, 1, nil)
			must(t, err)
			s, err := m.takeSnapshot()
			must(t, err)
			must(t, s.Persist(sink))
			s.release()
			must(t, sink.Close())
			must(t, m.verifyMemory())
			memory, unwritten := m.Bodies()
			if memory > c.want || unwritten != 0 {
				t.Errorf("Memory %d: after the snapshot, %d bytes in memory and %d unwritten; want at most %d and 0", c.memory, memory, unwritten, c.want)
			}
		}
		_ = m.Close()
	}
}

// A consumed large body must be freed even if a message published just before it is still in the
// queue.
func TestConsumedLargeBodyIsFreed(t *testing.T) {
	w := newHarness(t)
	q := w.queue("q")
	w.publish("q", "stays", strings.Repeat("x", largeBodyBytes))
	body := func() weak.Pointer[byte] {
		m, _, err := w.Read(q, 2, 1, 1, nil)
		if err != nil || len(m) != 1 || len(m[0].Body) != largeBodyBytes {
			t.Fatal(m, err)
		}
		return weak.Make(&m[0].Body[0])
	}()
	runtime.GC()
	if body.Value() == nil {
		t.Fatal("the body was collected before it was consumed")
	}
	w.do(&Settle{Queue: q, Kind: Acknowledge, Runs: []Run{{From: 2, To: 2}}})
	w.publish("q", "next")
	runtime.GC()
	runtime.GC()
	if body.Value() != nil {
		t.Error("the consumed body is still in memory")
	}
	w.is("queue", w.bodies(q), "stays next")
}
