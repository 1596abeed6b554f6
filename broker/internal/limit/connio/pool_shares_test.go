package connio

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSmallBodyOfAnotherVhostDoesNotWait(t *testing.T) {
	for _, c := range []struct{ hog, small int64 }{{64 * mib, 5 * mib}, {8 * mib, 16 * mib}, {4 * mib, 2 * mib}} {
		synctest.Test(t, func(t *testing.T) {
			p, a, b := NewPool(fixed(64*mib), nil), &Owner{Vhost: "a"}, &Owner{Vhost: "b"}
			var first uint64 // of the waiters of a
			for p.TryAcquireFor(a, first, c.hog) {
				first++
			}
			full := p.Used()
			for i := range uint64(2 * maxTickets) {
				p.TryAcquireFor(a, first+i, c.hog)
			}
			for p.TryAcquireFor(b, 1000, c.small) {
			}
			if extra := p.Used() - full; extra == 0 || extra > full/4 {
				t.Errorf("%v: the other vhost got %d bytes", c, extra)
			}
			p.ReleaseFor(a, c.hog)
			if !p.TryAcquireFor(a, first, c.hog) {
				t.Errorf("%v: the reserve delays the first in line", c)
			}
		})
	}
}

func TestQoS0LeavesMemoryForOtherBodies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, qos0 := NewPool(fixed(64*mib), nil), &Owner{Vhost: "a", MQTT: true}
		for waiter := range uint64(2 * maxTickets) {
			if got := p.TryAcquireFor(qos0, waiter, 16*mib); got != (waiter < 3) {
				t.Fatalf("waiter %d: admitted is %t", waiter, got)
			}
		}
		other := &Owner{Vhost: "a"}
		if !p.TryAcquireFor(other, 1000, 16*mib) {
			t.Fatal("another delivery waits for those at QoS 0")
		}
		p.ReleaseFor(other, 16*mib)
		p.ReleaseFor(qos0, 16*mib)
		if p.TryAcquireFor(qos0, 4, 16*mib) || !p.TryAcquireFor(qos0, 3, 16*mib) {
			t.Error("the waiters for QoS 0 are not served in order")
		}
		p.ReleaseFor(qos0, 48*mib)
		<-time.After(2 * ticketLifetime)
		if !p.TryAcquireFor(qos0, 2000, 60*mib) {
			t.Error("a body above the share is not admitted alone")
		}
	})
}

func TestWaitForAnotherVhostIsBounded(t *testing.T) {
	for size, turn := range map[int64]time.Duration{20 * mib: unfairTurn, 64 * mib: maxTurn} {
		synctest.Test(t, func(t *testing.T) {
			p, began, evictions := NewPool(fixed(64*mib), nil), time.Now(), 0
			waiting := make([]*Owner, 10)
			for i := range waiting {
				o := &Owner{Vhost: "a"}
				o.Evict = func(string) { evictions++; p.ReleaseFor(o, 64*mib) }
				waiting[i] = o
			}
			for served := false; !served && time.Since(began) < 3*turn; <-time.After(ticketLifetime) {
				p.EvictSlow("")
				for i, o := range waiting {
					if o != nil && p.TryAcquireFor(o, uint64(i), 64*mib) {
						waiting[i] = nil
					}
				}
				served = p.TryAcquireFor(&Owner{Vhost: "b"}, 100, size)
			}
			if turns := time.Since(began) / turn; evictions != 1 || turns != 1 {
				t.Errorf("%d bytes waited for %d turns and %d evictions, want 1", size, turns, evictions)
			}
		})
	}
}

func TestVhostIsPassedOnlyWhileItHasItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, vhosts := NewPool(fixed(64*mib), nil), []*Owner{{Vhost: "a"}, {Vhost: "b"}, {Vhost: "c"}}
		var order string
		for range 7 {
			var served *Owner
			for waiter := range uint64(6) { // two in each vhost
				if o := vhosts[waiter/2]; p.TryAcquireFor(o, waiter, 40*mib) {
					served, order = o, order+o.Vhost
				}
			}
			p.ReleaseFor(served, 40*mib)
		}
		if order != "abcabca" {
			t.Errorf("the turns were %s", order)
		}
	})
}

func TestSlowReadersDelayOnlyTheirOwnVhost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budgetWithPool()
		b.Large.VhostOf = func(queue uint64) string { return "ab"[queue : queue+1] }
		for range 40 {
			(&RemoteBuffer{Budget: b, Owner: &Owner{Vhost: "a"}}).Add(mib)
		}
		b.ReserveFor(0, mib) // one each second is always admitted
		if b.ReserveFor(0, mib) || !b.ReserveFor(1, mib) {
			t.Error("only the vhost of the slow readers must wait")
		}
	})
}
