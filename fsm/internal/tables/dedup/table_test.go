package dedup

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/table/tabletest"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/tables/annotation"
)

func owner(number uint64) Owner {
	return Owner{Vhost: 1, Number: number, Protected: new(annotation.Protected)}
}

// accept records a value at a time, unless it is a duplicate.
func (t *Table) accept(w *Window, value int32, now int64) bool {
	properties := tabletest.Properties(tabletest.Encode("id", value, "other", value), 2)
	if w.Has(properties, now) {
		return false
	}
	t.RecordSeen(w, properties, now)
	t.EnforceLimits(1, -1)
	return true
}

func TestLargestWindowEvictsAtTheLimit(t *testing.T) {
	s, rules := NewTable(), arguments.Deduplication{Header: "id", Size: 10_000}
	s.Limit = 1500
	a, b := s.Configure(nil, owner(1), rules), s.Configure(nil, owner(2), rules)
	for value := range int32(1500) {
		s.accept(a, value, 0)
	}
	s.accept(b, 1, 0)
	if a.Len() != 500 || b.Len() != 1 || s.Values() != 501 {
		t.Fatalf("got windows of %d and %d values, %d in total; want 500, 1, 501", a.Len(), b.Len(), s.Values())
	}
}

// New limits apply at once to the recorded values. Another header discards those values.
func TestRulesChange(t *testing.T) {
	s := NewTable()
	var w *Window
	for _, step := range []struct {
		rules          arguments.Deduplication
		now            int64
		sent, accepted []int32
	}{
		{arguments.Deduplication{Header: "id", Size: 10}, 0, []int32{1, 2, 3, 4, 1}, []int32{1, 2, 3, 4}},
		{arguments.Deduplication{Header: "id", Size: 2}, 0, []int32{3, 4, 2}, []int32{2}},
		{arguments.Deduplication{Header: "id", Size: 10, Window: 50}, 49, []int32{2}, nil},
		{arguments.Deduplication{Header: "id", Size: 10, Window: 50}, 50, []int32{2}, []int32{2}},
		{arguments.Deduplication{Header: "other", Size: 10}, 50, []int32{2, 2}, []int32{2}},
		{arguments.Deduplication{}, 50, []int32{2, 2}, []int32{2, 2}},
	} {
		w = s.Configure(w, owner(1), step.rules)
		got := slices.DeleteFunc(step.sent, func(value int32) bool { return !s.accept(w, value, step.now) })
		if err := s.Verify(); err != nil || !slices.Equal(got, step.accepted) {
			t.Fatalf("%+v at %d ms: accepted %v, want %v; error %v", step.rules, step.now, got, step.accepted, err)
		}
	}
	if w != nil || s.Values() != 0 || len(s.scopes) != 0 {
		t.Errorf("with deduplication off, the table is %+v", s)
	}
}

func TestLargestWindowEqualsScan(t *testing.T) {
	s, r := NewTable(), rand.New(rand.NewPCG(1, 2))
	s.Limit = 150
	for step := range 20_000 {
		number := 1 + r.Uint64N(30)
		w := s.windows[number]
		switch action := r.IntN(50); {
		case w == nil:
			s.insert(owner(number), arguments.Deduplication{Header: "h"})
		case action == 0:
			s.Remove(w)
		case action == 1:
			s.clear(w)
		case action < 10+step/2000%2*30 && w.Len() > 0:
			s.dropOldest(w)
		default:
			s.add(w, entry{})
		}
		if s.values <= s.Limit {
			continue
		}
		largest := s.largest()
		for _, w := range s.windows {
			if s.windows[largest.owner.Number] != largest || w.Len() > largest.Len() || w.Len() == largest.Len() && w.owner.Number > largest.owner.Number {
				t.Fatalf("step %d: got window %d with %d values, but %d has %d", step, largest.owner.Number, largest.Len(), w.owner.Number, w.Len())
			}
		}
	}
}
