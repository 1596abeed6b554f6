package dispatch

import (
	"sync"
	"testing"
)

func TestCombiningLockRunsQueuedFunctionsInOrder(t *testing.T) {
	var l combiningLock
	var work sync.WaitGroup
	var order []int // guarded by l
	for range 4 {
		work.Go(func() {
			for range 1000 {
				l.Lock()
				order = append(order, -1)
				l.Unlock()
			}
		})
	}
	for i := range 4000 {
		l.Do(func() { order = append(order, i) })
	}
	work.Wait()
	l.Lock()
	defer l.Unlock()
	next := 0
	for _, i := range order {
		if i >= 0 {
			if i != next {
				t.Fatalf("got function %d, want %d", i, next)
			}
			next++
		}
	}
	if next != 4000 || len(order) != 8000 {
		t.Errorf("%d of 4000 queued functions ran, and %d in total", next, len(order))
	}
}
