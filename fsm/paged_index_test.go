package fsm

import (
	"errors"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/snapshotstore"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// pagedMachine is a machine with one queue whose index is paged out beyond the first 1000 messages.
type pagedMachine struct {
	*Machine
	t         *testing.T
	snapshots *snapshotstore.Store
	options   Options
	index     uint64
	queue     uint64
	body      int // body size in bytes
}

func newPaged(t *testing.T, files vfs.FS) *pagedMachine {
	snapshots := openSnapshots(t, files, "/data/snapshots", 2)
	p := &pagedMachine{t: t, snapshots: snapshots, index: 1, body: 5,
		options: Options{Files: files, Dir: "/data/messages", BodyMemory: 1, IndexMemoryMessages: 1000, pageBytes: 16 << 10}}
	p.Machine = New(p.options)
	p.queue = mustApply(t, p.Machine, 1, PutQueue{Vhost: 1, Name: "q", Durable: true})[0].Queue
	return p
}

func (p *pagedMachine) publish(n int) {
	for range n / benchBatch {
		p.index++
		entry := benchEntry(p.index, &Publish{Vhost: 1, RoutingKey: "q", Properties: []byte{0, 0}, Body: make([]byte, p.body)}, benchBatch)
		if _, err := p.Apply(p.index, 1, entry); err != nil {
			p.t.Fatal(err)
		}
	}
}

func (p *pagedMachine) apply(c Command) {
	p.index++
	mustApply(p.t, p.Machine, p.index, c)
}

func (p *pagedMachine) snapshot() {
	p.t.Helper()
	s, err := p.takeSnapshot()
	must(p.t, err)
	defer s.release()
	sink, err := p.snapshots.Create(1, p.index, 1, raft.Configuration{}, 0, nil)
	if err == nil {
		err = errors.Join(s.Persist(sink), sink.Close())
	}
	if err == nil {
		err = p.verifyMemory()
	}
	must(p.t, err)
}

// restarted returns a machine restored from the latest snapshot.
func (p *pagedMachine) restarted() *pagedMachine {
	p.t.Helper()
	list, err := p.snapshots.List()
	must(p.t, err)
	_, r, err := p.snapshots.Open(list[0].ID)
	must(p.t, err)
	defer r.Close()
	again := *p
	again.Machine = New(p.options)
	must(p.t, again.restore(r, false))
	return &again
}

// chunks returns how many chunks of the queue's index are on the heap, how many are paged to disk,
// and the number of pages.
func (p *pagedMachine) chunks() (heap, paged, pages int) {
	return stateOf(p.Machine).queues[p.queue].messages.IndexLayout()
}

// The index of a long queue is paged to disk, also right after a restart, and consumed messages
// release their pages.
func TestLongQueueIndexIsPaged(t *testing.T) {
	p := newPaged(t, vfs.NewMem())
	defer p.Close()
	const messages = 100_000
	p.publish(messages)
	p.snapshot()
	p.apply(Mark{Queue: p.queue, Upto: 1})
	p.snapshot() // the second snapshot pages out the index chunks that the first one packed
	check := func(p *pagedMachine, atMost int) {
		t.Helper()
		heap, paged, _ := p.chunks()
		if heap > atMost || paged == 0 {
			t.Errorf("got %d chunks on the heap, want at most %d; got %d in pages, want some", heap, atMost, paged)
		}
		if all := p.Totals(); all.IndexBytes > uint64(heap)*msgstore.ChunkSlots*20+uint64(paged)*msgstore.ChunkBytes || all.IndexPagedBytes < uint64(paged)*msgstore.ChunkSlots*9 {
			t.Errorf("the index takes %d bytes on the heap, %d in pages", all.IndexBytes, all.IndexPagedBytes)
		}
		first, _, err := p.Read(p.queue, messages-500, 400, 1<<20, nil)
		if err != nil || len(first) != 400 || first[0].Sequence != messages-500 {
			t.Errorf("read %d messages: %v", len(first), err)
		}
	}
	const head, page = 1000/msgstore.ChunkSlots + 1, 16<<10/(9*msgstore.ChunkSlots) + 1
	check(p, head+page)
	again := p.restarted()
	defer again.Close()
	check(again, head+page)
	if _, a := p.Hash(); a != func() uint64 { _, h := again.Hash(); return h }() {
		t.Error("the hash changed across the restart")
	}

	// Acknowledge six of every seven index chunks, which leaves one or two chunks in every page.
	var runs []Run
	for from := uint64(1); from < messages; from += 7 * msgstore.ChunkSlots {
		runs = append(runs, Run{From: from, To: from + 6*msgstore.ChunkSlots - 1})
	}
	again.apply(Settle{Queue: p.queue, Runs: runs})
	_, _, before := again.chunks()
	again.snapshot()
	if _, paged, pages := again.chunks(); paged == 0 || pages > before/3 {
		t.Errorf("%d chunks occupy %d pages, want at most a third of the previous %d", paged, pages, before)
	}
	again.apply(Settle{Queue: p.queue, Runs: []Run{{From: 1, To: messages - 300}}})
	again.snapshot()
	if _, paged, _ := again.chunks(); paged > 1 {
		t.Errorf("got %d paged chunks for %d messages, want at most 1", paged, 300)
	}
	again.apply(Purge{Queue: p.queue})
	again.snapshot()
	for end := time.Now().Add(time.Minute); ; runtime.Gosched() {
		runtime.GC()
		if paged := again.Totals().IndexPagedBytes; paged == 0 {
			break
		} else if time.Now().After(end) {
			t.Fatalf("%d bytes of pages were not freed", paged)
		}
	}
}

// If index pages cannot be written to disk, the index stays on the heap.
func TestPageWriteFailureIsTolerated(t *testing.T) {
	files := vfs.Faulty(vfs.NewMem(), vfs.Rule{Op: vfs.OpWrite, Path: "index.page", Err: syscall.ENOSPC, Count: -1})
	p := newPaged(t, files)
	defer p.Close()
	p.publish(20_000)
	p.snapshot()
	p.snapshot()
	p.apply(Settle{Queue: p.queue, Runs: []Run{{From: 5000, To: 6000}}})
	p.snapshot()
	if heap, paged, _ := p.chunks(); paged > 0 || heap == 0 {
		t.Errorf("got %d chunks on the heap and %d in pages, want all on the heap", heap, paged)
	}
	files.Clear() // the disk has space again
	p.apply(Mark{Queue: p.queue, Upto: 1})
	p.snapshot()
	if _, paged, _ := p.chunks(); paged == 0 {
		t.Error("no chunks were paged out after space became available")
	}
}

// Bodies far from the head of a queue are evicted from memory once they are written to a file, even
// if BodyMemory has capacity for them.
func TestBodiesFarFromTheHeadAreEvicted(t *testing.T) {
	p := newPaged(t, vfs.NewMem())
	defer p.Close()
	p.body, p.Machine.options.BodyMemory = 2000, 1<<30
	const each = 2000 + 2 + msgstore.ContentBytes
	p.publish(3 * msgstore.HeadCacheBytes / each)
	p.snapshot()
	if memory, unwritten := p.Bodies(); memory < msgstore.HeadCacheBytes/2 || memory > msgstore.HeadCacheBytes+msgstore.HeadCacheBytes/8 || unwritten != 0 {
		t.Errorf("got %d bytes in memory and %d unwritten, want about %d and 0", memory, unwritten, msgstore.HeadCacheBytes)
	}
}
