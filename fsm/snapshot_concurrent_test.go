package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// TestSnapshotsConcurrentWithApply applies, reads, exports and snapshots concurrently, while bodies
// are evicted and files are compacted. Every message read must have the body that matches its ID.
func TestSnapshotsConcurrentWithApply(t *testing.T) {
	mem := vfs.NewMem()
	snapshots := openSnapshots(t, mem, "/data/snapshots", 2)
	straight, m := New(Options{}), New(Options{Files: mem, Dir: "/data/messages", CollectRecords: 50, BodyMemory: 2000})
	applyTo(t, 1, append(raiseTo(MaxFeatureLevel()), PutQueue{Vhost: 1, Name: "q", Durable: true},
		PutQueue{Vhost: 1, Name: "small", Durable: true}), straight, m)
	q, _ := m.Queue(1, "q")
	small, _ := m.Queue(1, "small") // its messages move between shared files
	const rounds = 60
	var wait sync.WaitGroup
	var persists sync.WaitGroup
	done := make(chan struct{}) // closed after the last entry
	for _, number := range []uint64{q.Number, q.Number, small.Number} {
		wait.Go(func() {
			for running := true; running; {
				select {
				case <-done:
					running = false
				default:
				}
				out, _, err := m.Read(number, 1, 1000, 1<<20, nil)
				if err != nil {
					t.Errorf("read: %v", err)
					return
				}
				for _, msg := range out {
					if string(msg.Body) != fmt.Sprintf("body %x", msg.ID[0]) {
						t.Errorf("message %d of entry %x has the body %q", msg.Sequence, msg.ID[0], msg.Body)
						return
					}
				}
			}
		})
	}
	wait.Go(func() {
		for running := true; running; {
			select {
			case <-done:
				running = false
			default:
			}
			if _, err := m.Export(io.Discard); err != nil {
				t.Errorf("export: %v", err)
				return
			}
		}
	})
	for i := uint64(2); i < rounds; i++ {
		var commands []Command
		for range 20 {
			commands = append(commands, Publish{Vhost: 1, RoutingKey: "q", Properties: []byte{0, 0}, Body: fmt.Appendf(nil, "body %x", i)})
		}
		commands = append(commands, Settle{Queue: q.Number, Runs: []Run{{From: i * 7, To: i*7 + 14}}},
			Publish{Vhost: 1, RoutingKey: "small", Properties: []byte{0, 0}, Body: fmt.Appendf(nil, "body %x", i)},
			Settle{Queue: small.Number, Runs: []Run{{From: 1, To: max(i, 8) - 7}}})
		applyTo(t, i, commands, straight, m)
		persists.Wait() // Raft persists one snapshot at a time, concurrently with Apply
		taken, err := m.takeSnapshot()
		must(t, err)
		persists.Go(func() {
			defer taken.release()
			sink, err := snapshots.Create(1, i, 1, raft.Configuration{}, 1, nil)
			if err == nil {
				err = errors.Join(taken.Persist(sink), sink.Close())
			}
			if err != nil {
				t.Errorf("snapshot %d: %v", i, err)
			}
		})
	}
	persists.Wait()
	close(done)
	wait.Wait()
	if err := sameMachines(straight, m); err != nil {
		t.Error(err)
	}
	var b bytes.Buffer
	if _, err := m.Export(&b); err != nil {
		t.Fatal(err)
	}
	if err := m.Close(); err != nil {
		t.Error(err)
	}
}
