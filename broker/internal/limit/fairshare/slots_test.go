package fairshare

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestTakeEvictsInOrder(t *testing.T) {
	s, ann := New(8), Owner{User: "ann"}
	var evicted []string
	take := func(name string, o Owner) *Slot { return s.Take(o, func() { evicted = append(evicted, name) }) }
	take("backup", ann).Protect()
	take("bob", Owner{User: "bob"})
	take("ann 1", Owner{}).Assign(ann)
	take("ann 2", ann)
	for _, name := range []string{"new 1", "new 2", "new 3", "new 4"} {
		take(name, Owner{})
	}
	for range 8 {
		take("later backup", Owner{User: "root"}).Protect()
	}
	want := []string{"new 1", "new 2", "new 3", "ann 1", "ann 2", "bob", "new 4", "later backup"}
	if !slices.Equal(evicted, want) {
		t.Errorf("evicted %q, want %q", evicted, want)
	}
}

func TestFreeSlotGoesToTheOwnerWithTheFewest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ann := New(2), Owner{"a", "ann"}
		kept, next := s.Take(ann, nil), s.Take(ann, nil)
		granted := make(chan *Slot)
		for _, o := range []Owner{ann, {"a", "bob"}, {"b", "ann"}} {
			go func() { granted <- s.Wait(t.Context(), o, nil) }()
			synctest.Wait()
		}
		for _, want := range []Owner{{"b", "ann"}, {"a", "bob"}, ann} {
			next.Release()
			if next = <-granted; next.owner != want {
				t.Errorf("%v got the slot, want %v", next.owner, want)
			}
		}
		next.Release()
		kept.Release()
		if len(s.hosts)+len(s.owners) > 0 {
			t.Errorf("released slots still count: %v, %v", s.hosts, s.owners)
		}
	})
}

func TestWaitEvictsOnlyStalledOrUnfairTransfers(t *testing.T) {
	for name, c := range map[string]struct {
		holders   [2]string
		step      time.Duration // length of one transfer; 0 for none
		protected bool
		evictions int
	}{
		"stalled":        {[2]string{"ann", "bob"}, time.Hour, false, 1},
		"slow with both": {[2]string{"ann", "ann"}, 999 * time.Millisecond, false, 1},
		"slow with one":  {[2]string{"ann", "bob"}, time.Second, false, 0},
		"not in I/O":     {[2]string{"ann", "ann"}, 0, false, 0},
		"protected":      {[2]string{"ann", "ann"}, time.Hour, true, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, evictions := New(2), make(chan struct{}, 2)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var holders sync.WaitGroup
			for _, user := range c.holders {
				slot := s.Take(Owner{User: user}, func() {})
				if c.protected {
					slot.Protect()
				}
				holders.Go(func() {
					for c.step > 0 && ctx.Err() == nil {
						if _, err := slot.Transfer(func() (int, error) { <-time.After(c.step); return 1, nil }); errors.Is(err, ErrEvicted) {
							evictions <- struct{}{}
							return
						}
					}
				})
			}
			slot := s.Wait(ctx, Owner{User: "eve"}, nil)
			holders.Wait()
			if len(evictions) != c.evictions || (slot != nil) != (c.evictions > 0) || len(s.waiting) > 0 {
				t.Errorf("%s: got slot %v after %d evictions, want %d", name, slot, len(evictions), c.evictions)
			}
		})
	}
}

func TestReserveIsForOwnersThatHoldLittle(t *testing.T) {
	c := NewCounter("sockets", 64)
	for i, want := range []int{56, 4, 2, 1, 1, 0} {
		got := 0
		for c.Take(TenantOf(strconv.Itoa(i), "ann")) == nil {
			got++
		}
		if got != want {
			t.Errorf("vhost %d got %d, want %d", i, got, want)
		}
	}
	if got := c.Shortages(); !slices.Equal(got, []string{`sockets were refused in the last minute; vhost "0" holds 56 of 64`}) {
		t.Errorf("got %q", got)
	}
}

func TestTurnsLimitEachKeyAndForgetIdleOnes(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	turns := Turns{PerKey: 1}
	if turns.Take(ended, "a") != nil || turns.Take(ended, "a") == nil || turns.Take(ended, "b") != nil {
		t.Fatal("want exactly one turn for each key")
	}
	turns.Release("a")
	if len(turns.keys) != 1 {
		t.Errorf("got the keys %v, want only b", turns.keys)
	}
}
