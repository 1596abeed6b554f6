package logstore

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// TestRule17RandomHistories checks random appends, truncations, resets, restarts and power losses
// against a model. Completed calls must be durable, and interrupted calls must be atomic.
func TestRule17RandomHistories(t *testing.T) {
	for seed := range uint64(80) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { history(t, rand.New(rand.NewPCG(seed, 17))) })
	}
}

// span holds a log's first and last index. Both are 0 for an empty log.
type span struct{ first, last uint64 }

func history(t *testing.T, r *rand.Rand) {
	mem := vfs.NewMem()
	snapshot := uint64(0)
	begin := func(fs vfs.FS) (*Store, error) {
		return Open(Options{FS: fs, Dir: "log", SegmentSize: 4096, CacheSize: r.Int64N(3000), MarkDelay: -1, SnapshotIndex: snapshot,
			NewestSnapshot: func() (uint64, error) { return snapshot, nil }})
	}
	faulty := vfs.Faulty(mem)
	s, err := begin(faulty)
	must(t, err)
	defer func() {
		if s != nil {
			s.Close()
		}
	}()
	var log span
	sizes := map[uint64]int{}
	for range 60 {
		if r.IntN(4) == 0 {
			faulty.Add(vfs.Rule{Nth: 1 + r.IntN(8), Count: -1, Short: r.IntN(2000)})
		}
		next, err := step(r, s, log, &snapshot, sizes)
		faulty.Clear()
		switch {
		case err == nil:
			log = next
			if r.IntN(6) > 0 {
				break
			}
			s.Close()
			if r.IntN(2) == 0 {
				mem.Crash(r)
			}
			if s, err = begin(faulty); err != nil {
				t.Fatal(err)
			}
		default:
			s.Close()
			mem.Crash(r)
			if s, err = begin(faulty); err != nil {
				t.Fatalf("after an interrupted step from %v to %v: %v", log, next, err)
			}
			got := verifyEntries(t, s, sizes)
			if got != log && got != next {
				t.Fatalf("an interrupted step from %v to %v left %v", log, next, got)
			}
			log = got
		}
		if got := verifyEntries(t, s, sizes); got != log {
			t.Fatalf("got log %v, want %v", got, log)
		}
	}
}

// step performs one random operation and returns the span expected if it succeeds. sizes records
// each entry's data size. A reused index gets a new random size, so that a stale entry is not
// mistaken for the new one.
func step(r *rand.Rand, s *Store, log span, snapshot *uint64, sizes map[uint64]int) (span, error) {
	inside := func() uint64 { return log.first + r.Uint64N(log.last-log.first+1) }
	switch what := r.IntN(10); {
	case log.last > 0 && what == 0: // delete a prefix that a new snapshot covers
		at := inside()
		*snapshot = max(*snapshot, at)
		if at == log.last {
			return span{}, s.DeleteRange(log.first, at)
		}
		return span{at + 1, log.last}, s.DeleteRange(log.first, at)
	case log.last > 0 && what < 3 && log.last > *snapshot: // delete a suffix that conflicts with the leader's log
		at := max(inside(), *snapshot+1)
		next := span{log.first, at - 1}
		if at <= log.first {
			at, next = log.first, span{}
		}
		return next, s.DeleteRange(at, log.last)
	case what == 3: // empty the log after installing a snapshot
		*snapshot = max(*snapshot, log.last) + r.Uint64N(20)
		return span{}, s.Reset(*snapshot + 1)
	}
	from := max(log.last, *snapshot*b2u(log.last == 0)) + 1
	next := span{log.first, from + r.Uint64N(8)}
	if log.first == 0 {
		next.first = from
	}
	size := r.IntN(600)
	for i := from; i <= next.last; i++ {
		sizes[i] = size
	}
	return next, s.StoreLogs(entries(from, next.last, size))
}

func b2u(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

// verifyEntries checks the size of every entry and returns the log's span.
func verifyEntries(t *testing.T, s *Store, sizes map[uint64]int) (log span) {
	t.Helper()
	if _, err := fmt.Sscanf(contents(t, s), "%d-%d", &log.first, &log.last); err != nil {
		t.Fatal(err)
	}
	for i := log.first; i <= log.last && i > 0; i++ {
		var l raft.Log
		if err := s.GetLog(i, &l); err != nil || len(l.Data) != sizes[i] {
			t.Fatalf("entry %d: %v, %d bytes, want %d", i, err, len(l.Data), sizes[i])
		}
	}
	for _, outside := range []uint64{log.first - 1, log.last + 1} {
		if err := s.GetLog(outside, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
			t.Fatalf("entry %d outside %v: got %v, want ErrLogNotFound", outside, log, err)
		}
	}
	return log
}

// TestRule17PowerLossKeepsSyncedPrefix checks that after a power loss the log holds a prefix of the
// written entries, and that this prefix includes every synced entry.
func TestRule17PowerLossKeepsSyncedPrefix(t *testing.T) {
	for seed := range uint64(150) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 18))
			mem := vfs.NewMem()
			sizes := map[uint64]int{}
			var last, synced uint64
			for range 10 {
				s := open(t, Options{FS: mem, Dir: "log", SegmentSize: 4096, CacheSize: 1, MarkDelay: -1})
				if got := verifyEntries(t, s, sizes); got.last < synced || got.last > last {
					t.Fatalf("got log %v after a power loss, with %d entries written and %d synced", got, last, synced)
				} else {
					last = got.last
				}
				synced = last
				for range r.IntN(12) {
					from, size := last+1, r.IntN(900)
					last = from + r.Uint64N(3)
					for i := from; i <= last; i++ {
						sizes[i] = size
					}
					must(t, s.WriteLogs(entries(from, last, size)))
					if from == 1 {
						synced = last
					}
					if got := s.Synced(last); got < synced || got >= from && from > 1 {
						t.Fatalf("wrote entries %d to %d with %d synced, but Synced returned %d", from, last, synced, got)
					}
					if r.IntN(4) == 0 {
						if err := s.Sync(); err != nil || s.Synced(last) != last {
							t.Fatalf("Sync: %v; want %d entries synced, got %d", err, last, s.Synced(last))
						}
						synced = last
					}
				}
				mem.Crash(r)
				s.Close()
			}
		})
	}
}
