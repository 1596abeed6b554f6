package msgstore

import (
	"bytes"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// For any arrival pattern, a queue keeps a bounded number of arrival records, never overestimates a
// message's age, and underestimates it only slightly.
func TestArrivalsAreBounded(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var m Queue
		var exact []int64 // exact arrival time of each message, indexed by sequence number minus 1
		now, gone := int64(1_700_000_000_000), uint64(0)
		m.appendIn(0, &Content{}, m.noteArrival(now), 0)
		exact = append(exact, now)
		for range rapid.IntRange(1, 30).Draw(t, "bouts") {
			gap := rapid.SampledFrom([]int64{0, 1, 40, 999, 1001, 60_000, 3_600_000, 86_400_000}).Draw(t, "gap")
			for range rapid.IntRange(1, 700).Draw(t, "messages") {
				now += gap
				m.appendIn(0, &Content{}, m.noteArrival(now), 0)
				exact = append(exact, now)
			}
			if len(m.arrivals.past) >= maxArrivals {
				t.Fatalf("got %d steps, want fewer than maxArrivals", len(m.arrivals.past))
			}
			if rapid.IntRange(0, 3).Draw(t, "consume") == 0 {
				gone += rapid.Uint64Range(0, m.last-gone-1).Draw(t, "consumed")
				m.RemoveRuns([]Run{{1, gone}})
			}
		}
		for sequence := gone + 1; sequence <= m.last; sequence++ {
			arrived := exact[sequence-1]
			if younger := m.arrivals.timeOf(sequence) - arrived; younger < 0 || younger > arrivalStep && younger > (now-arrived)/10 {
				t.Fatalf("message %d arrived %d ms ago, but its age is underestimated by %d ms", sequence, now-arrived, younger)
			}
		}
		checkArrivals(t, &m.arrivals)
	})
}

// checkArrivals verifies the hash sum and the encoding round trip.
func checkArrivals(t interface{ Fatalf(string, ...any) }, a *Arrivals) {
	var sum uint64
	for _, x := range a.past {
		sum += x.digest()
	}
	again, ok := decodeArrivals(a.Encode())
	if !ok || sum != a.sum || sum != again.sum || !bytes.Equal(again.Encode(), a.Encode()) {
		t.Fatalf("%+v with sum %x decoded as %+v, ok %v", *a, sum, again, ok)
	}
}

// After a queue's TTL is removed, it holds messages with both exact and approximate arrival times.
func TestArrivalsAfterTTLIsRemoved(t *testing.T) {
	m := Queue{ttl: newQueueTTL(1000)}
	m.appendIn(0, &Content{}, m.noteArrival(5), 0)
	m.ttl = queueTTL{}
	m.appendIn(0, &Content{}, m.noteArrival(7), 0)
	checkArrivals(t, &m.arrivals)
	m.ttl = newQueueTTL(10)
	if got := m.ListExpired(15, 9); !slices.Equal(got, []uint64{1}) {
		t.Fatalf("expired = %v, want [1]", got)
	}
}
