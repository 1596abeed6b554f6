package clientsession

import (
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/native"
)

// ReviewEnv holds the dependencies of Review.
type ReviewEnv struct {
	Machine    *fsm.Machine
	Dispatcher func(queue uint64) *dispatch.Dispatcher // nil if the queue is gone
	MayRead    func(queue string) bool
	// Complete sets a consumer's priority and timeout, and reports whether its arguments are valid.
	Complete func(queue uint64, c *link.Consumer) bool
}

// Reviewed is the part of a client's report that a leader can trust like a holder's.
type Reviewed struct {
	Channels              []link.ChannelState
	Consumers, Deliveries []byte                        // as in native.ResumeOK
	Kept                  map[uint64][]fsm.KeptDelivery // by queue; see Record.Renew
}

// reviewedQueue is a source whose queue still exists and may be read.
type reviewedQueue struct {
	*fsm.Source
	dispatcher *dispatch.Dispatcher
	verifier   *Verifier
	claims     []int // indexes of the deliveries whose tickets name the queue
}

// review is the state of one call of Review.
type review struct {
	env    ReviewEnv
	report *native.Resume
	result Reviewed

	queues     map[uint64]*reviewedQueue
	consumers  []*link.Subscription // by position in the report; nil for a lost one
	deliveries []link.Holding       // likewise, and valid for a kept one
}

// Review decides what a client keeps of a report that CheckReport has accepted. The queues of its
// record's sources must be held.
func Review(f *native.Resume, sources []fsm.Source, env ReviewEnv) Reviewed {
	r := &review{env: env, report: f, queues: map[uint64]*reviewedQueue{},
		consumers: make([]*link.Subscription, len(f.Consumers)), deliveries: make([]link.Holding, len(f.Deliveries)),
		result: Reviewed{Consumers: make([]byte, len(f.Consumers)), Deliveries: make([]byte, len(f.Deliveries)),
			Kept: map[uint64][]fsm.KeptDelivery{}}}
	byName := map[string]*reviewedQueue{}
	for i := range sources {
		s := &sources[i]
		if d := env.Dispatcher(s.Queue); d != nil && env.MayRead(d.Queue().Name) {
			q := &reviewedQueue{Source: s, dispatcher: d, verifier: NewVerifier(s)}
			r.queues[s.Queue], byName[d.Queue().Name] = q, q
		}
	}
	for i := range f.Consumers {
		if q := byName[f.Consumers[i].Queue]; q != nil {
			r.consumers[i] = r.subscription(i, q)
		}
	}
	for i, d := range f.Deliveries {
		if number, claim, ok := ParseTicket(d.Ticket); ok && r.queues[number] != nil {
			r.deliveries[i] = link.Holding{Tag: d.DeliveryTag, Queue: number, Sequence: claim.Sequence, Count: claim.Requeues}
			r.queues[number].claims = append(r.queues[number].claims, i)
		}
	}
	for _, q := range r.queues {
		r.checkClaims(q)
	}
	r.dropIncompleteReaders()
	r.buildChannels()
	return r.result
}

// subscription returns the reported consumer with index i, or nil if it cannot continue.
func (r *review) subscription(i int, q *reviewedQueue) *link.Subscription {
	c := &r.report.Consumers[i]
	sub := &link.Subscription{ID: uint64(i) + 1, Number: q.Queue, Prefetch: c.Prefetch,
		Stamp: link.Stamp{Fence: q.Fence, Number: q.Order},
		Consumer: link.Consumer{Queue: c.Queue, Tag: c.ConsumerTag, AutoAck: c.AutoAck, Exclusive: c.Exclusive,
			Arguments: c.Arguments}}
	if c.Exclusive && !q.Exclusive && !q.dispatcher.IsStream() || !r.env.Complete(q.Queue, &sub.Consumer) {
		return nil
	}
	if !q.dispatcher.IsStream() {
		return sub
	}
	o, err := streamarg.Parse(amqp091.Table(c.Arguments))
	cursor, exists := r.env.Machine.Cursor(q.Queue, o.Cursor)
	if err != nil || !exists || c.AutoAck || c.Prefetch == 0 {
		return nil
	}
	sub.Stream = &link.StreamState{Filter: o.Filter.Values, MatchUnfiltered: o.Filter.MatchUnfiltered,
		Expression: o.Filter.Expression, Fingerprint: o.Filter.Fingerprint(), Cursor: o.Cursor, CursorNumber: cursor.Number}
	if c.Next > 0 { // the position needs no proof, because a user who may read a stream may move its cursors
		sub.Stream.Next = streamarg.Sequence(min(c.Next, r.env.Machine.LastSequence(q.Queue)))
	}
	for _, offset := range c.Requeued {
		if sequence := streamarg.Sequence(offset); cursor.Next <= sequence && sequence < sub.Stream.Next {
			sub.Stream.Requeued = append(sub.Stream.Requeued, sequence)
		}
	}
	return sub
}

// checkClaims decides on the reported deliveries from one queue.
func (r *review) checkClaims(q *reviewedQueue) {
	sequences := make([]uint64, len(q.claims))
	for n, i := range q.claims {
		sequences[n] = r.deliveries[i].Sequence
	}
	counts, taken := r.env.Machine.DeliveryCounts(q.Queue, sequences), q.dispatcher.AreUnacked(sequences)
	type message struct{ reader, sequence uint64 } // each reader of a stream has its own deliveries
	kept := map[message]bool{}
	for n, i := range q.claims {
		reported, h := &r.report.Deliveries[i], &r.deliveries[i]
		var sub *link.Subscription
		if reported.Consumer > 0 {
			if sub = r.consumers[reported.Consumer-1]; sub == nil || sub.Number != q.Queue {
				continue
			}
			h.Consumer = sub.ID
		}
		claim, m := fsm.KeptDelivery{Sequence: h.Sequence, Requeues: h.Count}, message{sequence: h.Sequence}
		gone, current := counts[n] < 0, counts[n] == int64(h.Count) && !taken[n]
		if q.dispatcher.IsStream() {
			if sub == nil {
				continue
			}
			cursor, _ := r.env.Machine.Cursor(q.Queue, sub.Stream.Cursor)
			gone, current = h.Sequence < cursor.Next, h.Sequence < sub.Stream.Next
			m.reader, h.Count = sub.ID, uint32(max(counts[n], 0))
		}
		switch {
		case gone:
			r.result.Deliveries[i] = native.HeldGone
		case current && !kept[m] && q.verifier.Proves(reported.Ticket, claim):
			r.result.Deliveries[i], kept[m] = native.HeldKept, true
			r.result.Kept[q.Queue] = append(r.result.Kept[q.Queue], claim)
		}
	}
}

// dropIncompleteReaders drops each consumer of a cursor that has lost a delivery, because the cursor
// would pass that message.
func (r *review) dropIncompleteReaders() {
	for i, d := range r.report.Deliveries {
		if d.Consumer > 0 && r.result.Deliveries[i] == native.HeldLost {
			if sub := r.consumers[d.Consumer-1]; sub != nil && sub.Stream != nil {
				r.consumers[d.Consumer-1] = nil
			}
		}
	}
}

func (r *review) buildChannels() {
	channels := map[uint32]*link.ChannelState{}
	r.result.Channels = make([]link.ChannelState, len(r.report.Channels))
	for i, ch := range r.report.Channels {
		r.result.Channels[i] = link.ChannelState{Number: ch.Number, LastTag: ch.LastTag, Settings: link.Settings{Limit: ch.Prefetch}}
		channels[ch.Number] = &r.result.Channels[i]
	}
	for i, sub := range r.consumers {
		if sub != nil {
			ch := channels[r.report.Consumers[i].Channel]
			r.result.Consumers[i], ch.Consumers = native.HeldKept, append(ch.Consumers, *sub)
		}
	}
	for i, d := range r.report.Deliveries {
		switch ch := channels[d.Channel]; {
		case r.result.Deliveries[i] != native.HeldKept:
		case d.Consumer > 0 && r.consumers[d.Consumer-1] == nil:
			r.result.Deliveries[i] = native.HeldLost
		default:
			ch.Holdings = append(ch.Holdings, r.deliveries[i])
		}
	}
}
