package msgstore

import (
	"math/rand/v2"
	"testing"
)

// Each queue has messages that are removed, unacknowledged, postponed or ready, at random.
func TestReadySinceIsNeverEarlyAndWithinItsStatedError(t *testing.T) {
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 0))
		var q Queue
		var unacked []Run
		now, want := int64(1_000_000), int64(0)
		gap, notReady := int64(1)<<random.IntN(16), random.IntN(3000)
		for i := range 3000 {
			now += random.Int64N(gap + 1)
			sequence, ready := q.Enqueue(0, &Content{}, now, 0), now
			if i < notReady || random.IntN(2) == 0 {
				switch random.IntN(3) {
				case 0:
					q.Remove(sequence)
					continue
				case 1:
					unacked = append(unacked, Run{sequence, sequence})
					continue
				default:
					ready += 1 + random.Int64N(100_000*gap)
					q.Postpone(sequence, ready)
				}
			}
			want = sooner(want, ready)
		}
		got := q.ReadySince(NormalizeRuns(unacked))
		if got < want || got > want+max(arrivalStep, (now-want)/10) {
			t.Errorf("seed %d: got %d, want %d or slightly later; it is now %d", seed, got, want, now)
		}
	}
}

func TestReadySinceFindsAMessageBehindManyRetries(t *testing.T) {
	var q Queue
	for range 2 * maxPostponedChecks {
		q.Postpone(q.Enqueue(0, &Content{}, 1000, 0), 90_000)
	}
	if got := q.ReadySince(nil); got != 90_000 {
		t.Errorf("got %d, want the end of the retry delays", got)
	}
	q.Enqueue(0, &Content{}, 5000, 0)
	if got := q.ReadySince(nil); got != 5000 {
		t.Errorf("got %d, want the arrival of the ready message", got)
	}
}
