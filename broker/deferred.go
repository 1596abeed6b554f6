package broker

import (
	"container/heap"
	"slices"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// deferredMessage is a live message that must not be delivered before the batch clock reaches at,
// in Unix ms. The time is also in the replicated state, so a new leader finds it when it reads the
// message.
type deferredMessage struct {
	at       int64
	sequence uint64
}

// deferredHeap is a min-heap of deferred messages by due time. A message that has left the queue
// stays in the heap until it is due or pruneDeferred runs.
type deferredHeap []deferredMessage

func (h deferredHeap) Len() int           { return len(h) }
func (h deferredHeap) Less(i, j int) bool { return h[i].at < h[j].at }
func (h deferredHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *deferredHeap) Push(x any)        { *h = append(*h, x.(deferredMessage)) }
func (h *deferredHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// deferIfEarly reports whether a message is not due yet, and if so keeps it for later. Queues with
// groups never defer, whatever their policy, because later messages of the group would overtake the
// deferred one. The caller holds mu.
func (v *view) deferIfEarly(m *fsm.Message) bool {
	if m.NotBefore == 0 || v.groups != nil || m.NotBefore <= v.leadership.broker.clock.Now() {
		return false
	}
	heap.Push(&v.deferred, deferredMessage{m.NotBefore, m.Sequence})
	if len(v.deferred) > v.deferredLimit {
		v.pruneDeferred()
	}
	return true
}

// pruneDeferred drops the deferred messages that have left the queue. The caller holds mu.
func (v *view) pruneDeferred() {
	v.deferred = slices.DeleteFunc(v.deferred, func(d deferredMessage) bool { return v.isGone(d.sequence) })
	heap.Init(&v.deferred)
	v.deferredLimit = 2*len(v.deferred) + deferredSpare
}

// releaseDeferred makes the deferred messages that are due deliverable. The caller holds mu.
func (v *view) releaseDeferred() {
	if len(v.deferred) == 0 {
		return
	}
	for now := v.leadership.broker.clock.Now(); len(v.deferred) > 0 && v.deferred[0].at <= now; {
		v.putBack(heap.Pop(&v.deferred).(deferredMessage).sequence)
	}
}

// untilDeferred returns how long to wait before checking the deferred messages again, or 0 if there
// are none. The wait is capped, because the batch clock may run faster than real time. The caller
// holds mu.
func (v *view) untilDeferred() time.Duration {
	if len(v.deferred) == 0 {
		return 0
	}
	wait := time.Duration(v.deferred[0].at-v.leadership.broker.clock.Now()) * time.Millisecond
	return min(max(wait, time.Millisecond), maxDeferredWait)
}
