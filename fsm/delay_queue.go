package fsm

import (
	"iter"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/heap"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
)

// A delay queue has no name, so clients cannot refer to it. It is created for an exchange's first
// delayed message and deleted with that exchange, in constant time. Its only argument names the
// exchange, which puts the relation into snapshots and the state hash.
//
// Below feature.ExchangeDelays, all exchanges of a vhost share one delay queue without arguments,
// and a message goes to whichever exchange has the right name when it is due.

// delayOwnerArgument is the argument of a delay queue that names its exchange.
const delayOwnerArgument = "exchange"

// isDelayQueue reports whether q is an internal queue of delayed messages.
func (q *queue) isDelayQueue() bool { return q.name == "" }

// allDelayQueues yields the vhost's delay queues in no particular order.
func (v *vhost) allDelayQueues(yield func(*queue) bool) {
	if v.delayed != nil && !yield(v.delayed) {
		return
	}
	for _, q := range v.delayQueues {
		if !yield(q) {
			return
		}
	}
	for _, queues := range v.deferrals.byExchange {
		for q := range queues {
			if !yield(q) {
				return
			}
		}
	}
	for _, set := range v.scheduled {
		for _, q := range set.queues {
			if !yield(q) {
				return
			}
		}
	}
}

func (s *state) countDelayQueues() (n int) {
	for _, v := range s.vhosts {
		n += len(v.delayQueues) + v.deferrals.count + v.scheduleQueues
		if v.delayed != nil {
			n++
		}
	}
	return n
}

// delayQueueOf returns the queue for the messages that e delays, creating it if necessary.
func (s *state) delayQueueOf(e *exchange) *queue {
	own := s.featureLevel >= feature.ExchangeDelays
	q := e.vhost.delayed
	if own {
		q = e.vhost.delayQueues[e]
	}
	if q == nil {
		q = &queue{number: s.nextNumber(), vhost: e.vhost, durable: true, queueState: queueState{unusedSince: s.clock}}
		if own {
			q.arguments = table.AppendText(nil, delayOwnerArgument, e.name)
		}
		s.insertQueue(q)
	}
	return q
}

// delayingExchange returns the exchange that routes a message of the delay queue q, or nil if it is
// gone. published names the exchange that the message was published to.
func (q *queue) delayingExchange(published string) *exchange {
	return q.vhost.exchanges[q.delayingName(published)]
}

func (q *queue) delayingName(published string) string {
	var one [1]table.Field
	if fields, _ := table.Parse(q.arguments, one[:0]); len(fields) > 0 {
		return string(fields[0].Value)
	}
	return published
}

// initDelayQueue makes q the delay queue of its exchange or vhost, or attaches it to its target.
func (s *state) initDelayQueue(q *queue) {
	if len(q.arguments) == 0 {
		q.vhost.delayed = q
	} else if _, target := q.deferralNames(); target != "" {
		q.vhost.deferrals.add(q, q.vhost.queues[target])
	} else if key, target := parseScheduleArguments(q.arguments); target != "" && s.featureLevel >= feature.ScheduledJobs {
		q.vhost.addScheduleQueue(q, q.vhost.queues[target], key)
	} else if e := q.delayingExchange(""); e != nil {
		q.vhost.delayQueues[e] = q
	}
	q.alwaysPersistent = true // delayed messages survive a whole-cluster restart regardless of delivery mode
	q.messages.EnableSchedule()
}

// forgetDelayQueue is called when the delay queue q is deleted. The queue of an exchange has
// already been forgotten by discardDelayed.
func (s *state) forgetDelayQueue(q *queue) {
	v := q.vhost
	if v.delayed == q {
		v.delayed = nil
	}
	if q.scheduleKey != nil {
		s.forgetScheduleQueue(q)
	} else if q.target != nil {
		v.deferrals.remove(q)
	}
	v.delayOrder.set(q, 0)
	s.delayIDs.DeleteQueue(q.number)
	q.messages.StopWatching()
	// Have the leader check the vhost now, so that it keeps no deadline of a deleted vhost.
	s.entry.deadlines = append(s.entry.deadlines, Deadlines{Queue: q.number, Vhost: v.number, Release: 1})
}

// discardDelayed discards the delayed messages of an exchange that is being deleted.
func (s *state) discardDelayed(e *exchange, why removal.Reason) {
	v := e.vhost
	if q := v.delayQueues[e]; q != nil {
		delete(v.delayQueues, e)
		s.deleteQueue(q, why)
	}
	// Apply cannot tell which messages of the shared queue belong to e without reading files. They
	// stop being counted, and are discarded when they are due or when no others are left.
	if n := v.delayedByExchange[e.name]; n > 0 && s.featureLevel >= feature.ExchangeDelays {
		s.countDelayed(v, e.name, -int(n))
		if len(v.delayedByExchange) == 0 && v.delayed != nil {
			s.deleteQueue(v.delayed, why)
		}
	}
}

// outlivedExchange reports whether a message of the delay queue q that was published to the named
// exchange was left behind by discardDelayed.
func (s *state) outlivedExchange(q *queue, exchange string) bool {
	return s.featureLevel >= feature.ExchangeDelays && q == q.vhost.delayed && q.vhost.delayedByExchange[exchange] == 0
}

// countDelayed adds n to the number of an exchange's messages in the shared delay queue. Each
// message adds the same amount to the state hash.
func (s *state) countDelayed(v *vhost, exchange string, n int) {
	now := v.delayedByExchange[exchange] + uint64(n)
	if now == 0 {
		delete(v.delayedByExchange, exchange)
	} else {
		v.delayedByExchange[exchange] = now
	}
	s.sum += uint64(n) * v.delayedDigest(exchange)
}

func (v *vhost) delayedDigest(exchange string) uint64 {
	return digest.String(digest.Mix(digest.SeedDelayed, v.number), exchange)
}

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
