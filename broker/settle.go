package broker

import (
	"context"
	"math"
	"sync"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/unacked"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Range is an inclusive range of delivery tags.
type Range struct{ From, To uint64 }

// take removes the deliveries that an AMQP acknowledgement names: tag and, with multiple, all
// earlier ones. Tag 0 with multiple names all of them. If tag is not outstanding, nothing is
// removed. The deliveries count against the prefetch limits until ReleaseCredit is called. The
// caller holds mu.
func (ch *Channel) take(tag uint64, multiple bool, into *unacked.Set) error {
	from, to := tag, tag
	if multiple {
		from = 0
	}
	switch {
	case tag == 0 && multiple:
		to = math.MaxUint64
	case tag == 0 || !ch.unacked.Has(tag):
		return ch.timedOut.Refuse(ch.ID, tag)
	}
	ch.unacked.Take(from, to, into.Add)
	return nil
}

// maxUnknown is the maximum number of ranges of unknown delivery tags that are reported to a
// client. It is small enough for the report to fit in any frame.
const maxUnknown = 1024

// takeRanges removes the deliveries in the given ranges. A range without any delivery is an error,
// but the other ranges are still removed. unknown lists the tags that were not outstanding, or is
// nil if there are too many. The deliveries count against the prefetch limits until ReleaseCredit
// is called. The caller holds mu.
func (ch *Channel) takeRanges(ranges []Range, into *unacked.Set) (unknown []Range, err error) {
	next := uint64(0) // first tag of the current range that is not accounted for
	miss := func(to uint64) {
		if next <= to && len(unknown) <= maxUnknown {
			unknown = append(unknown, Range{next, to})
		}
	}
	found := func(e unacked.Delivery) {
		miss(e.Tag - 1)
		next = e.Tag + 1
		into.Add(e)
	}
	for _, r := range ranges {
		next = r.From
		if r.To < r.From || r.To > ch.lastTag || ch.unacked.Take(r.From, r.To, found) == 0 {
			err = ch.timedOut.Refuse(ch.ID, r.To)
		}
		miss(r.To)
	}
	if len(unknown) > maxUnknown {
		unknown = nil
	}
	return unknown, err
}

// releasesCreditEarly reports whether this kind of settlement frees the consumer's prefetch credit
// before it is applied. A requeue does not, so that the requeued message is delivered before later
// ones.
func releasesCreditEarly(kind fsm.SettleKind) bool { return !kind.Requeues() }

// allowedKind returns kind, or the most similar one that the feature level allows.
func (ch *Channel) allowedKind(kind fsm.SettleKind) fsm.SettleKind {
	switch level := ch.session.machine.FeatureLevel; {
	case kind == fsm.Undeliverable && level() < fsm.LevelFullTrash:
		return fsm.Acknowledge
	case kind != fsm.Unseen || level() >= fsm.LevelClients:
		return kind
	case level() >= fsm.LevelRequeue:
		return fsm.Requeue
	}
	return fsm.Return
}

// creditedLater returns the consumers whose credit is released only when the settlement is applied.
func creditedLater(kind fsm.SettleKind, g *unacked.Group) []*dispatch.Consumer {
	if releasesCreditEarly(kind) {
		return nil
	}
	return g.Consumers()
}

// SettleTag acknowledges, rejects or requeues a delivery and, with multiple, all earlier
// outstanding ones. Tag 0 with multiple settles all of them and never fails. A delivery that has
// timed out is skipped. Any other tag that is not outstanding fails with PreconditionFailed and
// settles nothing. SettleTag does not wait for the log; use Session.Settled to wait.
func (ch *Channel) SettleTag(kind fsm.SettleKind, tag uint64, multiple bool) error {
	if !multiple {
		return ch.settleOne(kind, tag)
	}
	t := unacked.PooledSet()
	defer t.Recycle()
	ch.mu.Lock()
	err := ch.take(tag, true, t)
	if err != nil && ch.timedOut.Has(tag) {
		ch.unacked.Take(0, tag, t.Add)
		err = nil
	}
	if releasesCreditEarly(kind) {
		t.ReleaseCredit()
	}
	ch.window.UnlockAndClaim()
	if err == nil {
		ch.settle(kind, t)
	}
	return err
}

// settleOne is the fast path of SettleTag for a single tag. It needs no unacked.Set.
func (ch *Channel) settleOne(kind fsm.SettleKind, tag uint64) error {
	var found unacked.Delivery
	ch.mu.Lock()
	if ch.unacked.Take(tag, tag, func(e unacked.Delivery) { found = e }) == 0 {
		defer ch.mu.Unlock()
		if ch.timedOut.Has(tag) {
			return nil
		}
		return ch.timedOut.Refuse(ch.ID, tag)
	}
	var later []*dispatch.Consumer
	if c := found.Consumer; c != nil && releasesCreditEarly(kind) {
		c.ReleaseCredit()
	} else if c != nil {
		later = []*dispatch.Consumer{c}
	}
	ch.window.UnlockAndClaim()
	ch.countSettled(kind, found.Dispatcher, 1)
	if c := found.Consumer; c != nil && c.Reader != nil { // not through Settler, whose arguments escape
		c.Reader.Settle(ch.session.submissions, kind, later, found.Sequence)
	} else {
		found.Dispatcher.Settle(ch.session.submissions, kind, later, found.Sequence)
	}
	return nil
}

// settle submits the settlement of deliveries that were removed from the channel. The caller must
// already have released their prefetch credit, unless they are being requeued.
func (ch *Channel) settle(kind fsm.SettleKind, t *unacked.Set) {
	for i := range t.Groups {
		p := &t.Groups[i]
		ch.countSettled(kind, p.Dispatcher, len(p.Deliveries))
		later := creditedLater(kind, p)
		p.Settler.Settle(ch.session.submissions, kind, later, p.Sequences()...)
	}
}

// annotate answers link.Annotate. Every requeue changes the delivery count, so the command cannot
// affect a message that the session has lost, for example to a timeout.
func (s *Session) annotate(ctx context.Context, c fsm.Annotate) error {
	q, found := s.machine.QueueByNumber(c.Queue)
	if !found || s.machine.DeliveryCounts(c.Queue, []uint64{c.Sequence})[0] != int64(c.DeliveryCount) {
		return nil
	}
	if err := s.permit.Queue(auth.Read, q.Name); err != nil {
		return err
	}
	if len(c.Fields) > fsm.MaxAnnotationBytes {
		return errorf(fsm.ContentTooLarge,
			"CONTENT_TOO_LARGE - annotations exceed the limit of %d bytes per message", fsm.MaxAnnotationBytes)
	}
	if err := amqp091.Table(c.Fields).Check(); err != nil {
		return errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - invalid annotations: %v", err)
	}
	_, err := s.submissions.Call(ctx, c)
	return err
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
	kind = ch.allowedKind(kind)
	var t unacked.Set
	ch.mu.Lock()
	unknown, err := ch.takeRanges(ranges, &t)
	if releasesCreditEarly(kind) {
		t.ReleaseCredit()
	}
	ch.window.UnlockAndClaim()
	outcome := fsm.Result{}
	if err != nil {
		outcome = fsm.Result{Code: AsError(err).Code, Message: err.Error()}
	}
	if len(t.Groups) == 0 {
		done(outcome, unknown)
		return
	}
	var mu sync.Mutex
	left := len(t.Groups)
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
	for i := range t.Groups {
		p := &t.Groups[i]
		ch.countSettled(kind, p.Dispatcher, len(p.Deliveries))
		later := creditedLater(kind, p)
		if err := p.Settler.SettleAndNotify(ch.session.submissions, kind, p.Sequences(), later,
			finished); err != nil {
			e := AsError(err)
			finished(fsm.Result{Code: e.Code, Message: e.Message})
		}
	}
}
