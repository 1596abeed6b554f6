package fairshare

import (
	"slices"
	"testing"
)

func TestLeasesEvictOnlyForAJobThatHasStarted(t *testing.T) {
	s := NewLeases(4, 1)
	var evicted []string
	evict := func(name string) func() { return func() { evicted = append(evicted, name) } }
	for _, name := range []string{"a1", "a2", "a3", "a4"} {
		s.Request(1, nil).Commit(evict(name))
	}
	fifth := s.Request(1, nil)
	s.Request(2, nil).Release()
	if !fifth.Waiting() || evicted != nil {
		t.Fatalf("waiting: %t, evicted: %v", fifth.Waiting(), evicted)
	}
	b1, b2, b3 := s.Request(2, nil), s.Request(2, nil), s.Request(2, nil)
	b1.Commit(evict("b1"))
	b2.Commit(evict("b2"))
	if !b3.Waiting() || !slices.Equal(evicted, []string{"a4", "a3"}) {
		t.Fatalf("waiting: %t, evicted: %v", b3.Waiting(), evicted)
	}
	b1.Release()
	if b3.Waiting() || !fifth.Waiting() {
		t.Error("the free slot must go to the owner that holds the fewest")
	}
}

func TestLeasesShareTentativeSlots(t *testing.T) {
	s := NewLeases(8, 1)
	var all []*Lease
	for i := range uint64(30) {
		all = append(all, s.Request(i/10, func() {}))
	}
	for owner, o := range s.owners {
		if o.held() != 3 {
			t.Errorf("owner %d holds %d", owner, o.held())
		}
	}
	if all[7].Commit(nil) {
		t.Error("an evicted lease was committed")
	}
	for _, l := range all {
		l.Release()
	}
	if s.held != 0 || len(s.owners) != 0 {
		t.Errorf("%d slots and %d owners remain", s.held, len(s.owners))
	}
}
