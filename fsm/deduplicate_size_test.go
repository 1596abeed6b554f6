package fsm

import (
	"math/rand/v2"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
)

func TestLargestWindowEqualsScan(t *testing.T) {
	s, r := genesis(), rand.New(rand.NewPCG(1, 2))
	s.dedupLimit = 150
	for step := range 20_000 {
		number := 1 + r.Uint64N(30)
		w := s.windows[number]
		switch action := r.IntN(50); {
		case w == nil:
			s.insertWindow(s.vhosts[1], number, arguments.Deduplication{Header: "h"}, nil)
		case action == 0:
			s.removeWindow(w)
		case action == 1:
			s.clearWindow(w)
		case action < 10+step/2000%2*30 && w.count() > 0:
			s.dropOldestDedupEntry(w)
		default:
			s.addDedupEntry(w, dedupEntry{})
		}
		if s.dedupEntries <= s.dedupLimit {
			continue
		}
		largest := s.largestWindow()
		for _, w := range s.windows {
			if s.windows[largest.number] != largest || w.count() > largest.count() || w.count() == largest.count() && w.number > largest.number {
				t.Fatalf("step %d: got window %d with %d values, but %d has %d", step, largest.number, largest.count(), w.number, w.count())
			}
		}
	}
}
