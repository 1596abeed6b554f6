package msgstore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/snapshotstore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// step adds and removes messages in two large queues and four small ones. The changes depend only
// on the round number n.
func (b *backlog) step(n int) {
	r := rand.New(rand.NewPCG(uint64(n), 7))
	for number := uint64(1); number <= 2; number++ {
		m := b.queues[number]
		if m == nil {
			m = new(Queue)
			b.queues[number] = m
		}
		for i := range 12 {
			serial := uint64(n*1000+i)*10 + number
			m.Append(&Content{Exchange: "e", RoutingKey: "k", Body: bytes.Repeat([]byte{byte(serial)}, r.IntN(900)), Hash: serial * 77}, 0)
		}
		for range 14 {
			m.Remove(1 + r.Uint64N(m.last))
		}
		m.CountDelivery(m.last, false)
	}
	if n == 1 {
		b.add(3, 1, 10)   // stays small, and moves when queue 4 leaves its shared file mostly dead
		b.add(4, 1, 9000) // is consumed
		b.add(5, 6, 10)   // shrinks until it is small
		b.add(6, 1, 10)   // grows until it is not small
		return
	}
	b.queues[4].Remove(1)
	b.queues[5].RemoveRuns([]Run{{1, uint64(min(2*n-1, 5))}})
	b.add(6, 1, 10)
}

// store saves a snapshot in a snapshot store, as Raft does.
func (b *backlog) store(s *snapshotstore.Store, index uint64) error {
	taken := b.snapshot()
	sink, err := s.Create(1, index, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		return err
	}
	if err := taken.Persist(sink); err != nil {
		sink.Cancel()
		return err
	}
	return sink.Close()
}

// TestRule16CrashAtAnyCallLosesNothing simulates a power failure with torn writes at every file
// system call of several snapshots with compaction. The restored snapshot must be the last
// completed one or its successor, all its messages must be readable, and the next snapshot must
// succeed.
func TestRule16CrashAtAnyCallLosesNothing(t *testing.T) { withAndWithoutSharing(t, crashAtAnyCall) }

func withAndWithoutSharing(t *testing.T, test func(t *testing.T, share bool)) {
	t.Run("own files", func(t *testing.T) { test(t, false) })
	t.Run("shared files", func(t *testing.T) { test(t, true) })
}

func crashAtAnyCall(t *testing.T, share bool) {
	const rounds = 4
	want := make([]*backlog, rounds+1) // the expected state after each round
	for n := range want {
		want[n] = newBacklog(t, Options{})
		for i := 1; i <= n; i++ {
			want[n].step(i)
		}
	}
	calls := -1
	for crash := 1; calls < 0 || crash <= calls; crash++ {
		mem := vfs.NewMem()
		if err := errors.Join(mem.MkdirAll("/data", 0o750), mem.SyncDir("/")); err != nil {
			t.Fatal(err)
		}
		faulty := vfs.Faulty(mem, vfs.Rule{Nth: crash, Count: -1})
		options := Options{Files: faulty, Dir: "/data/messages", CompactRecords: 15, CompactBytes: 4 << 10}
		done, complete := uint64(0), true
		func() {
			files, err := snapshotstore.New(faulty, "/data/snapshots", 2, nil)
			if err != nil {
				complete = false
				return
			}
			b := &backlog{queues: make(map[uint64]*Queue), root: NewRoot(options), share: share}
			if b.files, err = b.root.NewFiles(); err != nil {
				complete = false
				return
			}
			for n := 1; n <= rounds; n++ {
				b.step(n)
				if err := b.store(files, uint64(n)); err != nil {
					complete = false
					return
				}
				done = uint64(n)
			}
		}()
		if complete {
			calls = faulty.Calls()
		}
		seed := rand.New(rand.NewPCG(uint64(crash), 1))
		if crash%3 == 0 {
			seed = nil // everything unsynced is lost
		}
		mem.Crash(seed)
		if err := recovered(mem, options, share, want, done); err != nil {
			t.Fatalf("crash at call %d after %d snapshots: %v", crash, done, err)
		}
	}
	if calls < 100 {
		t.Errorf("the run made only %d file system calls, so compaction did not happen", calls)
	}
}

func recovered(mem *vfs.Mem, options Options, share bool, want []*backlog, done uint64) error {
	options.Files = mem
	files, err := snapshotstore.New(mem, "/data/snapshots", 2, nil)
	if err != nil {
		return err
	}
	metas, err := files.List()
	if err != nil {
		return err
	}
	if len(metas) == 0 {
		if done > 0 {
			return fmt.Errorf("no snapshot is left")
		}
		return nil
	}
	for i, meta := range slices.Backward(metas) { // check the newest last, because resuming from it deletes the older ones
		if i == 0 && meta.Index != done && meta.Index != done+1 {
			return fmt.Errorf("the newest snapshot has unexpected index %d", meta.Index)
		}
		_, r, err := files.Open(meta.ID)
		if err != nil {
			return err
		}
		b := &backlog{root: NewRoot(options), share: share}
		next, err := b.restored(r, options)
		r.Close()
		if err != nil {
			return fmt.Errorf("restore snapshot %d: %w", meta.Index, err)
		}
		if len(next.corrupt) > 0 {
			return fmt.Errorf("restore snapshot %d: %w", meta.Index, next.corrupt[0])
		}
		if err := want[meta.Index].equal(next); err != nil {
			return fmt.Errorf("snapshot %d: %w", meta.Index, err)
		}
		// The stream that a follower would receive must be equivalent and have the announced size.
		_, r, err = files.Open(meta.ID)
		if err != nil {
			return err
		}
		stream, err := io.ReadAll(r)
		r.Close()
		if err != nil || int64(len(stream)) != meta.Size {
			return fmt.Errorf("snapshot %d: stream has %d bytes, want %d: %w", meta.Index, len(stream), meta.Size, err)
		}
		follower, err := b.restored(bytes.NewReader(stream), Options{Files: vfs.NewMem(), Dir: path.Join("/other")})
		if err != nil {
			return fmt.Errorf("install snapshot %d: %w", meta.Index, err)
		}
		if err := want[meta.Index].equal(follower); err != nil {
			return fmt.Errorf("install snapshot %d: %w", meta.Index, err)
		}
		if i > 0 {
			continue
		}
		if err := next.root.CleanUp(true); err != nil {
			return err
		}
		next.step(int(meta.Index) + 1)
		if err := next.store(files, meta.Index+1); err != nil {
			return fmt.Errorf("snapshot after snapshot %d: %w", meta.Index, err)
		}
		if int(meta.Index)+1 < len(want) {
			if err := want[meta.Index+1].equal(next); err != nil {
				return fmt.Errorf("continuing from snapshot %d: %w", meta.Index, err)
			}
		}
	}
	return nil
}

// TestRule16SnapshotRecoversFromOneFailedCall fails one file system call without restarting. The
// affected snapshot may fail, but the next one must be complete.
func TestRule16SnapshotRecoversFromOneFailedCall(t *testing.T) { withAndWithoutSharing(t, failOneCall) }

func failOneCall(t *testing.T, share bool) {
	const rounds = 4
	want := newBacklog(t, Options{})
	for n := 1; n <= rounds; n++ {
		want.step(n)
	}
	for nth := 1; ; nth++ {
		mem := vfs.NewMem()
		if err := errors.Join(mem.MkdirAll("/data", 0o750), mem.SyncDir("/")); err != nil {
			t.Fatal(err)
		}
		faulty := vfs.Faulty(mem)
		options := Options{Files: faulty, Dir: "/data/messages", CompactRecords: 15, CompactBytes: 4 << 10}
		files, err := snapshotstore.New(faulty, "/data/snapshots", 2, nil)
		if err != nil {
			t.Fatal(err)
		}
		b := newBacklog(t, options)
		b.share = share
		before := faulty.Calls()
		faulty.Add(vfs.Rule{Nth: nth})
		for n := 1; n < rounds; n++ {
			b.keep = n%2 == 0
			b.step(n)
			_ = b.store(files, uint64(n)) // may fail because of the injected fault
		}
		made := faulty.Calls() - before
		faulty.Clear()
		b.step(rounds)
		if err := b.store(files, rounds); err != nil {
			t.Fatalf("call %d: the snapshot after the failed one: %v", nth, err)
		}
		if err := want.equal(b); err != nil {
			t.Fatalf("call %d: %v", nth, err)
		}
		metas, err := files.List()
		if err != nil || len(metas) == 0 || metas[0].Index != rounds {
			t.Fatalf("call %d: list %v, %v", nth, metas, err)
		}
		_, r, err := files.Open(metas[0].ID)
		if err != nil {
			t.Fatalf("call %d: %v", nth, err)
		}
		next, err := b.restored(r, options)
		if err := errors.Join(err, r.Close()); err != nil {
			t.Fatalf("call %d: %v", nth, err)
		}
		if err := want.equal(next); err != nil || len(next.corrupt) > 0 {
			t.Fatalf("call %d: %v, corruption %v", nth, err, next.corrupt)
		}
		if made < nth {
			return
		}
	}
}
