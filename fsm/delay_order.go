package fsm

import (
	"container/heap"
	"iter"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
)

// delayHead is a delay queue and the time, in Unix ms, at which its next message is due.
type delayHead struct {
	at    int64
	queue *queue
}

func (a delayHead) before(b delayHead) bool {
	return a.at < b.at || a.at == b.at && a.queue.number < b.queue.number
}

// delayOrder is a min-heap of a vhost's delay queues that have messages, as of the last entry. The
// zero value is empty.
type delayOrder struct{ heads []delayHead }

func (o *delayOrder) Len() int           { return len(o.heads) }
func (o *delayOrder) Less(i, j int) bool { return o.heads[i].before(o.heads[j]) }

func (o *delayOrder) Swap(i, j int) {
	h := o.heads
	h[i], h[j] = h[j], h[i]
	h[i].queue.inDelayOrder, h[j].queue.inDelayOrder = int32(i+1), int32(j+1)
}

func (o *delayOrder) Push(x any) {
	head := x.(delayHead)
	o.heads = append(o.heads, head)
	head.queue.inDelayOrder = int32(len(o.heads))
}

func (o *delayOrder) Pop() any {
	last := &o.heads[len(o.heads)-1]
	last.queue.inDelayOrder = 0
	*last, o.heads = delayHead{}, o.heads[:len(o.heads)-1]
	return nil
}

// set records that the first message of q is due at the given time, or with 0 that it has none.
func (o *delayOrder) set(q *queue, at int64) {
	switch i := int(q.inDelayOrder) - 1; {
	case i < 0 && at != 0:
		heap.Push(o, delayHead{at, q})
	case i < 0:
	case at == 0:
		heap.Remove(o, i)
	default:
		o.heads[i].at = at
		heap.Fix(o, i)
	}
}

// onlyDue returns the queue that has messages due at now, or nil if none or several have.
func (o *delayOrder) onlyDue(now int64) *queue {
	isDue := func(i int) bool { return i < len(o.heads) && o.heads[i].at <= now }
	if isDue(0) && !isDue(1) && !isDue(2) {
		return o.heads[0].queue
	}
	return nil
}

// due yields the queue and sequence of each message that is due at now, earliest first. It opens a
// queue only once its parent in the heap has come first. The caller can end a queue by adding it to ended.
func (o *delayOrder) due(now int64, ended map[*queue]bool) iter.Seq2[*queue, uint64] {
	return func(yield func(*queue, uint64) bool) {
		var open dueCursors
		start := func(i int) {
			if i < len(o.heads) && o.heads[i].at <= now {
				c := &dueCursor{delayHead: o.heads[i], reader: o.heads[i].queue.messages.ReadDue()}
				heap.Push(&open, c)
			}
		}
		for start(0); len(open) > 0; {
			c := open[0]
			first := c.sequence == 0
			if !first && !yield(c.queue, c.sequence) {
				return
			}
			var more bool
			if c.sequence, c.at, more = c.reader.Next(now); more && !ended[c.queue] {
				heap.Fix(&open, 0)
			} else {
				heap.Pop(&open)
			}
			if i := int(c.queue.inDelayOrder) - 1; first {
				start(2*i + 1)
				start(2*i + 2)
			}
		}
	}
}

// dueCursor is the next message of a delay queue that is being read.
type dueCursor struct {
	delayHead
	sequence uint64 // 0 until the reader has found the first message
	reader   msgstore.DueReader
}

// dueCursors is a min-heap by due time.
type dueCursors []*dueCursor

func (h dueCursors) Len() int           { return len(h) }
func (h dueCursors) Less(i, j int) bool { return h[i].before(h[j].delayHead) }
func (h dueCursors) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *dueCursors) Push(x any)        { *h = append(*h, x.(*dueCursor)) }
func (h *dueCursors) Pop() any          { *h = (*h)[:len(*h)-1]; return nil }
