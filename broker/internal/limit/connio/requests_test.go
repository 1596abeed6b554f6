package connio

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestRequestsRunInOrderAndEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var work sync.WaitGroup
		before := 0
		r := NewRequests(&work, new(Waiting), func() { before++ })
		if r.Busy() {
			t.Fatal("an empty Requests is busy")
		}
		hold := make(chan struct{})
		var got []int
		r.Do(1, func() { <-hold })
		for i := range 100 {
			r.Do(1, func() { got = append(got, i) })
		}
		if !r.Busy() {
			t.Fatal("not busy while a request waits")
		}
		close(hold)
		r.Rest()
		if r.Busy() || len(got) != 100 || !slices.IsSorted(got) || before != 101 {
			t.Fatalf("ran %v after %d calls of before", got, before)
		}
		work.Wait()
		again := false
		r.Do(0, func() { again = true })
		work.Wait()
		if !again {
			t.Fatal("no request ran after Rest")
		}
	})
}

func TestRequestsAreBounded(t *testing.T) {
	for name, bytes := range map[string]int{"requests": 0, "bytes": maxRequestsBytes / 4} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var work sync.WaitGroup
				r := NewRequests(&work, new(Waiting), nil)
				hold := make(chan struct{})
				taken := 0
				go func() {
					for range maxRequests + 10 {
						r.Do(bytes, func() { <-hold })
						taken++
					}
				}()
				synctest.Wait()
				want := maxRequests
				if bytes > 0 {
					want = 4
				}
				if taken != want && (bytes > 0 || taken != want+1) {
					// The first request may already be running.
					t.Errorf("%d requests were accepted while the first ran, want %d", taken, want)
				}
				close(hold)
				synctest.Wait()
				work.Wait()
				if taken != maxRequests+10 {
					t.Errorf("%d requests were accepted in the end, want all", taken)
				}
			})
		})
	}
}

// The channels of a connection share one limit, which does not apply to a request that retains no
// memory.
func TestRequestsOfAllChannelsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var work sync.WaitGroup
		var all Waiting
		hold := make(chan struct{})
		taken := 0
		go func() {
			for range 10 {
				r := NewRequests(&work, &all, nil)
				r.Do(0, func() { <-hold })
				r.Do(maxWaitingBytes/4, func() {})
				taken++
			}
		}()
		synctest.Wait()
		if taken != 4 {
			t.Errorf("%d requests of a quarter of the limit were accepted, want 4", taken)
		}
		close(hold)
		synctest.Wait()
		if taken != 10 || all.bytes != 0 {
			t.Errorf("got %d requests and %d bytes left, want 10 and 0", taken, all.bytes)
		}
	})
}

// Publishes that wait during a memory alarm share one budget, however many connections send them.
// Each connection may always queue one.
func TestRequestsOfAllConnectionsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const connections, each, size = 10, 8, 256 << 10
		budget := NewBudget(each * size)
		var work sync.WaitGroup
		var taken atomic.Int32
		hold := make(chan struct{})
		for range connections {
			r := NewRequests(&work, NewWaiting(budget), nil)
			go func() {
				r.Do(0, func() { <-hold })
				for range each {
					r.Do(size, func() {})
					taken.Add(1)
				}
			}()
		}
		synctest.Wait()
		if taken.Load() < each || taken.Load() > each+connections {
			t.Errorf("%d requests are queued on %d connections with a budget for %d", taken.Load(), connections, each)
		}
		close(hold)
		synctest.Wait()
		if taken.Load() != connections*each || budget.Used() != 0 {
			t.Errorf("got %d requests and %d bytes left, want all and 0", taken.Load(), budget.Used())
		}
	})
}
