package msgstore

import (
	"slices"
	"testing"
)

func TestSamplingFindsTheQueuesThatShareBodies(t *testing.T) {
	var queues [6]Queue
	var id uint64
	publish := func(size int, to ...int) {
		id++
		c := &Content{Body: make([]byte, size), ID: [2]uint64{id}}
		c.Hash = c.Digest()
		for _, q := range to {
			queues[q].Append(c, 0)
		}
	}
	for range 1000 {
		publish(MinLoggedBody, 0, 3)
		publish(MinLoggedBody, 1)
		publish(MinLoggedBody-1, 1, 4)
	}
	publish(1<<20, 2, 5)
	var views []QueueView
	for i := range queues {
		views = append(views, queues[i].View(uint64(i+1)))
	}
	for _, limit := range []int{50, maxSampledBodies} {
		if got := sharingViews(views, limit); !slices.Equal(got, []int{0, 2, 3, 5}) {
			t.Errorf("%d samples find the queues %v", limit, got)
		}
	}
}
