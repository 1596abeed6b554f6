package committed

import (
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

func current() bool { return true }

// extend appends count commands to a copy of log. The first has the given term.
func extend(r *rand.Rand, log []*raft.Log, term uint64, count int) []*raft.Log {
	log = slices.Clone(log)
	for range count {
		log = append(log, &raft.Log{Index: uint64(len(log) + 1), Term: term, AppendedAt: time.Unix(0, 1+r.Int64N(1<<60))})
		term += uint64(r.IntN(5) / 4)
	}
	return log
}

func apply(log []*raft.Log) *Record {
	var r Record
	for _, l := range log {
		r.Applied(l)
	}
	return &r
}

func TestOneHistoryNeverConflicts(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		log := extend(r, nil, 1, 600)
		node := func() *Record {
			var record Record
			for range 4 { // a restart replays entries, and a snapshot skips some
				snapshot := r.IntN(len(log))
				record.Restored(log[snapshot].Term)
				for _, l := range log[snapshot+1:][:r.IntN(len(log)-snapshot)] {
					record.Applied(l)
				}
			}
			return &record
		}
		if err := node().Check(Claim{Marks: node().Encode(), Entries: log}, current); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func TestMarksAloneRevealAnotherHistory(t *testing.T) {
	for seed := range uint64(1000) {
		r := rand.New(rand.NewPCG(seed, 0))
		shared := extend(r, nil, 1, 1+r.IntN(500))
		term := shared[len(shared)-1].Term
		follower := apply(extend(r, shared, term+r.Uint64N(3), 1+r.IntN(100)))
		claim := Claim{Marks: apply(extend(r, shared, term+1+r.Uint64N(2), 1+r.IntN(100))).Encode()}
		if err := follower.Check(claim, func() bool { return false }); err != nil || follower.Refused() {
			t.Fatalf("seed %d: a deposed leader was refused: %v", seed, err)
		}
		if err := follower.Check(claim, current); !errors.Is(err, ErrConflict) {
			t.Fatalf("seed %d: got %v, want a conflict", seed, err)
		}
	}
}

func TestFileOfVersion1(t *testing.T) {
	want := &Record{refused: true, changes: 1, marks: []mark{{3, 2, 1e18, true}, {40, 5, 2e18, true}, {77, 5, 3e18, false}}}
	dir, done := t.TempDir(), make(chan struct{})
	close(done)
	want.Persist(vfs.OS{}, dir, func() string { return "c1" }, done)
	for _, dir := range []string{"testdata", dir} {
		if got := Load(vfs.OS{}, dir, "c1"); !got.refused || !slices.Equal(got.marks, want.marks) {
			t.Errorf("%s: got %+v, want %+v", dir, got, want)
		}
	}
	if got := Load(vfs.OS{}, dir, "recovered"); got.marks != nil {
		t.Errorf("another cluster got the marks %v", got.marks)
	}
	for name, corrupt := range map[string]func(string) error{
		"flipped bit": func(file string) error { return vfs.FlipBit(vfs.OS{}, file, 100) },
		"truncated":   func(file string) error { return os.Truncate(file, 50) },
	} {
		want.Persist(vfs.OS{}, dir, func() string { return "c1" }, done)
		if err := corrupt(dir + "/" + fileName); err != nil {
			t.Fatal(err)
		}
		if got := Load(vfs.OS{}, dir, "c1"); got.marks != nil {
			t.Errorf("%s: got the marks %v, want none", name, got.marks)
		}
	}
}

func FuzzDecodeMarks(f *testing.F) {
	f.Add(encodeMarks([]mark{{1, 2, 3, true}}))
	f.Add([]byte("n1@0123456789abcdef")) // what an older leader sends
	f.Fuzz(func(t *testing.T, data []byte) {
		marks := decodeMarks(data)
		if again := decodeMarks(encodeMarks(marks)); !slices.Equal(again, marks) {
			t.Errorf("got %v after a round trip, want %v", again, marks)
		}
	})
}
