package marks

import (
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
)

// queue tells for each sequence whether its message is live.
type queue []bool

func (q queue) Last() uint64 { return uint64(len(q) - 1) }

func (q queue) Next(from uint64) (uint64, bool) {
	i := slices.Index(q[min(from, uint64(len(q))):], true)
	return from + uint64(i), i >= 0
}

func TestSetAgreesWithModel(t *testing.T) {
	for seed := range uint64(200) {
		r, q := rand.New(rand.NewPCG(seed, 0)), queue{false}
		current, earlier := map[uint64]bool{}, map[uint64]bool{}
		draw := func(marked bool) (runs []run) {
			for range r.IntN(4) {
				from := 1 + r.Uint64N(q.Last()+5)
				runs = append(runs, run{From: from, To: from + r.Uint64N(4)})
				for at := from; at <= runs[len(runs)-1].To; at++ {
					current[at] = marked
				}
			}
			return msgstore.NormalizeRuns(runs)
		}
		var s *Set
		for step := range 40 {
			q = append(q, true, true)
			q[r.IntN(len(q))] = false
			remove := draw(false)
			if s = s.Update(draw(true), remove, q); r.IntN(8) == 0 {
				for at, marked := range current {
					earlier[at] = earlier[at] || marked && at <= q.Last()
				}
				clear(current)
				s = s.EndTerm(q)
			}
			for at, live := range q {
				if want := earlier[uint64(at)]; live && s.Redelivered(uint64(at)) != want {
					t.Fatalf("seed %d, step %d: message %d: want redelivered %t in %+v", seed, step, at, want, s)
				}
			}
			if s != nil {
				if loaded, ok := s.Image(1).Load(); !ok || !reflect.DeepEqual(loaded, s) {
					t.Fatalf("seed %d, step %d: %+v was loaded as %+v", seed, step, s, loaded)
				}
			}
		}
	}
}

func TestSetIsBoundedAndLosesNoMark(t *testing.T) {
	q := queue(slices.Repeat([]bool{true}, 6*MaxRuns))
	add := []run{{From: q.Last(), To: math.MaxUint64}}
	for at := uint64(1); at < q.Last(); at += 2 {
		add = append(add, run{From: at, To: at})
	}
	s := new(Set).Update(add, nil, q).EndTerm(q)
	if len(s.earlier) != MaxRuns || slices.ContainsFunc(add, func(r run) bool { return !s.Redelivered(r.From) }) {
		t.Errorf("got %d runs, want %d that cover all marks", len(s.earlier), MaxRuns)
	}
}

func TestLoadRefusesMalformedRuns(t *testing.T) {
	for _, runs := range [][][2]uint64{nil, {{2, 1}}, {{1, 5}, {5, 6}}, {{1, math.MaxUint64}}} {
		if _, ok := (Image{Earlier: runs}).Load(); ok {
			t.Errorf("loaded %v", runs)
		}
	}
}
