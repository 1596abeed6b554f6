package broker

import (
	"context"
	"math"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/internal/dispatch"
	"github.com/warrenmq/warren/fsm"
)

// Range is an inclusive range of delivery tags.
type Range struct{ From, To uint64 }

// queueDeliveries holds deliveries of one queue, or of one consumer of a stream, that were removed
// from a channel's outstanding list.
type queueDeliveries struct {
	dispatcher *dispatch.Dispatcher
	settler    dispatch.Settler
	entries    []entry
	numbers    []uint64 // scratch space for sequences
}

// sequences returns the deliveries' sequence numbers. The slice is valid until the next call.
func (t *queueDeliveries) sequences() []uint64 {
	t.numbers = slices.Grow(t.numbers[:0], len(t.entries))
	for i := range t.entries {
		t.numbers = append(t.numbers, t.entries[i].sequence)
	}
	return t.numbers
}

// consumers returns the consumer of each delivery, omitting gets.
func (t *queueDeliveries) consumers() []*dispatch.Consumer {
	var list []*dispatch.Consumer
	for i := range t.entries {
		if c := t.entries[i].consumer; c != nil {
			list = append(list, &c.Consumer)
		}
	}
	return list
}

// deliverySet holds deliveries grouped by queue.
type deliverySet struct {
	list  []queueDeliveries
	at    map[dispatch.Settler]int // index into list; nil while list has at most one element
	n     int
	spare queueDeliveries // recycled memory for the first element
}

// deliverySetPool holds deliverySets for reuse by later acknowledgements.
var deliverySetPool = sync.Pool{New: func() any { return new(deliverySet) }}

// maxPooledDeliveries is the largest capacity that is returned to deliverySetPool.
const maxPooledDeliveries = 4096

// recycle returns the set to the pool if it is small and covers one queue, which is the usual case.
func (t *deliverySet) recycle() {
	if len(t.list) != 1 || cap(t.list[0].entries) > maxPooledDeliveries {
		return
	}
	first := &t.list[0]
	clear(first.entries)
	t.spare = queueDeliveries{entries: first.entries[:0], numbers: first.numbers[:0]}
	*first = queueDeliveries{}
	t.list, t.n = t.list[:0], 0
	deliverySetPool.Put(t)
}

// addQueue appends an empty element for a queue.
func (t *deliverySet) addQueue(d *dispatch.Dispatcher, settler dispatch.Settler) {
	t.spare.dispatcher, t.spare.settler = d, settler
	t.list = append(t.list, t.spare)
	t.spare = queueDeliveries{}
}

func (t *deliverySet) add(e entry) {
	t.n++
	last, settler := len(t.list)-1, e.settler()
	if last >= 0 && t.list[last].settler == settler {
		t.list[last].entries = append(t.list[last].entries, e)
		return
	}
	if last == 0 {
		t.at = map[dispatch.Settler]int{t.list[0].settler: 0}
	}
	i, known := t.at[settler]
	if !known {
		i = len(t.list)
		t.addQueue(e.dispatcher, settler)
		if t.at != nil {
			t.at[settler] = i
		}
	}
	t.list[i].entries = append(t.list[i].entries, e)
}

// all yields every delivery.
func (t *deliverySet) all(yield func(entry) bool) {
	for _, p := range t.list {
		for _, e := range p.entries {
			if !yield(e) {
				return
			}
		}
	}
}

// unknownTag returns AMQP's error for a tag that is not outstanding.
func unknownTag(tag uint64) error {
	return errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - unknown delivery tag %d", tag)
}

// take removes the deliveries that an AMQP acknowledgement names: tag and, with multiple, all
// earlier ones. Tag 0 with multiple names all of them. If tag is not outstanding, nothing is
// removed. The deliveries count against the prefetch limits until releaseCredit is called. The
// caller holds mu.
func (ch *Channel) take(tag uint64, multiple bool, into *deliverySet) error {
	from, to := tag, tag
	if multiple {
		from = 0
	}
	switch {
	case tag == 0 && multiple:
		to = math.MaxUint64
	case tag == 0 || !ch.unacked.has(tag):
		return unknownTag(tag)
	}
	ch.unacked.take(from, to, into.add)
	return nil
}

// maxUnknown is the maximum number of ranges of unknown delivery tags that are reported to a
// client. It is small enough for the report to fit in any frame.
const maxUnknown = 1024

// takeRanges removes the deliveries in the given ranges. A range without any delivery is an error,
// but the other ranges are still removed. unknown lists the tags that were not outstanding, or is
// nil if there are too many. The deliveries count against the prefetch limits until releaseCredit
// is called. The caller holds mu.
func (ch *Channel) takeRanges(ranges []Range, into *deliverySet) (unknown []Range, err error) {
	next := uint64(0) // first tag of the current range that is not accounted for
	miss := func(to uint64) {
		if next <= to && len(unknown) <= maxUnknown {
			unknown = append(unknown, Range{next, to})
		}
	}
	found := func(e entry) {
		miss(e.tag - 1)
		next = e.tag + 1
		into.add(e)
	}
	for _, r := range ranges {
		next = r.From
		if r.To < r.From || r.To > ch.lastTag || ch.unacked.take(r.From, r.To, found) == 0 {
			err = unknownTag(r.To)
		}
		miss(r.To)
	}
	if len(unknown) > maxUnknown {
		unknown = nil
	}
	return unknown, err
}

// releaseCredit returns the deliveries' credit to their consumers. The caller holds the channel's
// mu.
func (t *deliverySet) releaseCredit() {
	for e := range t.all {
		if e.consumer != nil {
			e.consumer.ReleaseCredit()
		}
	}
}

// releasesCreditEarly reports whether this kind of settlement frees the consumer's prefetch credit
// before it is applied. A requeue does not, so that the requeued message is delivered before later
// ones.
func releasesCreditEarly(kind fsm.SettleKind) bool { return kind != fsm.Return }

// SettleTag acknowledges, rejects or requeues a delivery and, with multiple, all earlier
// outstanding ones. Tag 0 with multiple settles all of them and never fails. A tag that is not
// outstanding fails with PreconditionFailed and settles nothing. SettleTag does not wait for the
// log; use Session.Settled to wait.
func (ch *Channel) SettleTag(kind fsm.SettleKind, tag uint64, multiple bool) error {
	if !multiple {
		return ch.settleOne(kind, tag)
	}
	t := deliverySetPool.Get().(*deliverySet)
	defer t.recycle()
	ch.mu.Lock()
	err := ch.take(tag, true, t)
	if releasesCreditEarly(kind) {
		t.releaseCredit()
	}
	ch.window.UnlockAndClaim()
	if err == nil {
		ch.settle(kind, t)
	}
	return err
}

// settleOne is the fast path of SettleTag for a single tag. It needs no deliverySet.
func (ch *Channel) settleOne(kind fsm.SettleKind, tag uint64) error {
	var found entry
	ch.mu.Lock()
	if ch.unacked.take(tag, tag, func(e entry) { found = e }) == 0 {
		ch.mu.Unlock()
		return unknownTag(tag)
	}
	var later []*dispatch.Consumer
	if c := found.consumer; c != nil && releasesCreditEarly(kind) {
		c.ReleaseCredit()
	} else if c != nil {
		later = []*dispatch.Consumer{&c.Consumer}
	}
	ch.window.UnlockAndClaim()
	ch.countSettled(kind, found.dispatcher, 1)
	if c := found.consumer; c != nil && c.Reader != nil { // not through Settler, whose arguments escape
		c.Reader.Settle(ch.session.submissions, kind, later, found.sequence)
	} else {
		found.dispatcher.Settle(ch.session.submissions, kind, later, found.sequence)
	}
	return nil
}

// settle submits the settlement of deliveries that were removed from the channel. The caller must
// already have released their prefetch credit, unless they are being requeued.
func (ch *Channel) settle(kind fsm.SettleKind, t *deliverySet) {
	for i := range t.list {
		p := &t.list[i]
		ch.countSettled(kind, p.dispatcher, len(p.entries))
		var later []*dispatch.Consumer
		if !releasesCreditEarly(kind) {
			later = p.consumers()
		}
		p.settler.Settle(ch.session.submissions, kind, later, p.sequences()...)
	}
}

// Recover requeues all outstanding deliveries of the channel and waits until that is applied.
func (ch *Channel) Recover(ctx context.Context) error {
	if err := ch.SettleTag(fsm.Return, 0, true); err != nil {
		return err
	}
	return ch.session.Settled(ctx)
}

// Settle acknowledges, rejects or requeues ranges of deliveries. done is called once, when
// everything is applied, with the first failure if there was one. A range without outstanding tags
// is a PreconditionFailed, but the other ranges are still settled. done also receives the tags that
// were not outstanding, unless there are too many.
func (ch *Channel) Settle(kind fsm.SettleKind, ranges []Range, done func(r fsm.Result, unknown []Range)) {
	var t deliverySet
	ch.mu.Lock()
	unknown, err := ch.takeRanges(ranges, &t)
	if releasesCreditEarly(kind) {
		t.releaseCredit()
	}
	ch.window.UnlockAndClaim()
	outcome := fsm.Result{}
	if err != nil {
		outcome = fsm.Result{Code: AsError(err).Code, Message: err.Error()}
	}
	if len(t.list) == 0 {
		done(outcome, unknown)
		return
	}
	var mu sync.Mutex
	left := len(t.list)
	finished := func(r fsm.Result) {
		mu.Lock()
		if r.Code != fsm.OK && outcome.Code == fsm.OK {
			outcome = r
		}
		left--
		last := left == 0
		mu.Unlock()
		if last {
			done(outcome, unknown)
		}
	}
	for i := range t.list {
		p := &t.list[i]
		ch.countSettled(kind, p.dispatcher, len(p.entries))
		var later []*dispatch.Consumer
		if !releasesCreditEarly(kind) {
			later = p.consumers()
		}
		if err := p.settler.SettleAndNotify(ch.session.submissions, kind, p.sequences(), later,
			finished); err != nil {
			e := AsError(err)
			finished(fsm.Result{Code: e.Code, Message: e.Message})
		}
	}
}
