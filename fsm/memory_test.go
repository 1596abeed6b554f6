package fsm

import (
	"fmt"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/snapshotstore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// verifyMemory compares the machine's memory accounting with the memory actually in use.
func (m *Machine) verifyMemory() error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var all MemoryUsage
	for _, q := range m.state.queues {
		var here MemoryUsage
		for _, c := range q.messages.chunks {
			here.Index += c.heapBytes()
			held := 0
			for i := range c.slots {
				s := &c.slots[i]
				if !c.contains(i) || s.content == nil {
					continue
				}
				held++
				here.Contents += s.size()
				if s.file == 0 {
					here.Unwritten += s.size()
				}
			}
			if held != c.cached {
				return fmt.Errorf("queue %d: a chunk counts %d contents, it has %d", q.number, c.cached, held)
			}
		}
		if counted := q.messages.MemoryUsage(); here != counted || here != q.memoryUsage {
			return fmt.Errorf("queue %d: it counts %+v, the state %+v, there are %+v", q.number, counted, q.memoryUsage, here)
		}
		all.Contents += here.Contents
		all.Unwritten += here.Unwritten
		all.Index += here.Index
	}
	if all != m.state.memory {
		return fmt.Errorf("state tracks %+v, want %+v", m.state.memory, all)
	}
	return nil
}

// After a snapshot, cached bodies stay within their budget, which shrinks when the index needs the
// memory.
func TestSnapshotEvictsBodies(t *testing.T) {
	const each, index = 100 + contentBytes, chunkBytes + 128*40 // 100 messages fit in a chunk of 128 slots
	for _, c := range []struct {
		memory int64
		want   uint64
	}{{0, 4000}, {index + 3000, 3000}, {1, 500}} {
		mem := vfs.NewMem()
		snapshots, err := snapshotstore.New(mem, "/data/snapshots", 2, nil)
		if err != nil {
			t.Fatal(err)
		}
		m := New(Options{Files: mem, Dir: "/data/messages", BodyMemory: 4000, Memory: c.memory})
		applyTo(t, 1, []Command{PutQueue{Vhost: 1, Name: "q", Durable: true}}, m)
		for i := range uint64(100) {
			applyTo(t, 2+i, []Command{Publish{Vhost: 1, RoutingKey: "q", Properties: []byte{0, 0}, Body: make([]byte, 98)}}, m)
		}
		if memory, unwritten := m.Bodies(); memory != 100*each || unwritten != 100*each {
			t.Fatalf("before the snapshot: %d bytes in memory, %d unwritten; want all messages in both", memory, unwritten)
		}
		for round := range uint64(2) { // first newly written contents, then those already cached
			sink, err := snapshots.Create(1, 101+round, 1, raft.Configuration{}, 1, nil)
			if err != nil {
				t.Fatal(err)
			}
			s, err := m.takeSnapshot()
			if err != nil {
				t.Fatal(err)
			}
			if err := s.persist(sink); err != nil {
				t.Fatal(err)
			}
			s.release()
			if err := sink.Close(); err != nil {
				t.Fatal(err)
			}
			if err := m.verifyMemory(); err != nil {
				t.Fatal(err)
			}
			memory, unwritten := m.Bodies()
			if memory > c.want || unwritten != 0 {
				t.Errorf("Memory %d: after the snapshot, %d bytes in memory and %d unwritten; want at most %d and 0", c.memory, memory, unwritten, c.want)
			}
		}
		_ = m.Close()
	}
}
