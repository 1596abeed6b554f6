package fsm

import (
	"iter"

	"github.com/warrenmq/warren/fsm/internal/base/heap"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
)

// delayHead is a delay queue and the time, in Unix ms, at which its next message is due.
type delayHead struct {
	at    int64
	queue *queue
}

func (a delayHead) Before(b delayHead) bool {
	return a.at < b.at || a.at == b.at && a.queue.number < b.queue.number
}

func (a delayHead) SetPosition(position int) { a.queue.inDelayOrder = int32(position) }

// delayOrder is a min-heap of a vhost's delay queues that have messages, as of the last entry. The
// zero value is empty.
type delayOrder struct{ heads heap.Heap[delayHead] }

// set records that the first message of q is due at the given time, or with 0 that it has none.
func (o *delayOrder) set(q *queue, at int64) {
	switch i := int(q.inDelayOrder) - 1; {
	case i < 0 && at != 0:
		o.heads.Push(delayHead{at, q})
	case i < 0:
	case at == 0:
		o.heads.Remove(i + 1)
	default:
		o.heads[i].at = at
		o.heads.Fix(i + 1)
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
		var open heap.Heap[*dueCursor]
		start := func(i int) {
			if i < len(o.heads) && o.heads[i].at <= now {
				c := &dueCursor{delayHead: o.heads[i], reader: o.heads[i].queue.messages.ReadDue()}
				open.Push(c)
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
				open.Fix(1)
			} else {
				open.Remove(1)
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

func (c *dueCursor) Before(o *dueCursor) bool { return c.delayHead.Before(o.delayHead) }
func (c *dueCursor) SetPosition(int)          {}
