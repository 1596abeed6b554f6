package broker

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/leader/clientsession"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/unacked"
	"github.com/warrenmq/warren/broker/internal/limit/quota"
	"github.com/warrenmq/warren/fsm"
)

// adoption collects the consumers and deliveries of resumed sessions by queue.
type adoption struct {
	leadership *leadership
	queues     map[uint64]*adoptedQueue         // by number
	consumers  []adoptedConsumer                // those that were not retired
	sources    map[uint64]*clientsession.Source // by queue; only for a client that resumes its own session
}

type adoptedQueue struct {
	dispatcher *dispatch.Dispatcher // closed if the queue was deleted
	deleted    bool
	consumers  []*dispatch.Consumer
	holdings   []dispatch.Holding
}

type adoptedConsumer struct {
	*consumer
	queue     *adoptedQueue
	stamp     link.Stamp
	timedOut  bool // the previous leader requeued one of its deliveries
	gone      bool // its cursor was reset or deleted, its filter is invalid, or its queue is being deleted
	unchecked bool // its queue is suspended until its read permission has been matched
}

// suspendIfRestricted keeps messages from a consumer whose user may have lost the read permission.
// The whole queue waits, so that its consumers keep their priorities and turns.
func (c *adoptedConsumer) suspendIfRestricted() {
	if !c.unchecked && !auth.ReadsAll(c.channel.session.permit.Access()) {
		c.unchecked = true
		c.Dispatcher.Suspend()
	}
}

// adopt gives the sessions their channels, and the dispatchers their consumers and deliveries. It
// runs before the leadership serves clients.
func (l *leadership) adopt(sessions []resumed) {
	t := l.rebuild(sessions)
	for _, number := range l.machine.ClaimedQueues() {
		t.queue(number)
	}
	t.transfer()
	t.finish(sessions)
}

// transfer gives the dispatchers their consumers and deliveries.
func (t *adoption) transfer() {
	for _, c := range t.consumers {
		c.adopted = c.stamp
		c.queue.consumers = append(c.queue.consumers, &c.Consumer)
	}
	for _, number := range sortedKeys(t.queues) {
		if q := t.queues[number]; !q.deleted {
			q.dispatcher.Adopt(q.consumers, q.holdings)
		}
	}
}

// rejoin is adopt for sessions without deliveries, while the leadership is serving. Their consumers
// become the last of their queues.
func (l *leadership) rejoin(sessions []resumed) {
	t := l.rebuild(sessions)
	for i := range t.consumers {
		c := &t.consumers[i]
		s := c.channel.session
		switch err := c.Dispatcher.Rejoin(&c.Consumer); {
		case errors.Is(err, dispatch.ErrExclusive):
			s.end(reasonLate)
		case err != nil:
			c.gone = true
		default:
			s.attachment.event(&link.Event{Kind: link.Restamped, Channel: c.channel.ID, Number: c.id,
				Stamp: l.links.nextStamp()})
		}
	}
	t.finish(sessions)
}

// rebuild opens the sessions' channels. It holds each attachment's handling until finish, so that a
// session that ends meanwhile is released only when it is complete.
func (l *leadership) rebuild(sessions []resumed) *adoption {
	t := &adoption{leadership: l, queues: map[uint64]*adoptedQueue{}}
	for _, s := range sessions {
		s.handling.Lock()
		for i := range s.state.Channels {
			if state := &s.state.Channels[i]; !s.released {
				ch := t.addChannel(s.session, state)
				s.channels.Set(ch.ID, &attachedChannel{Channel: ch, refused: state.Refused})
			}
		}
	}
	slices.SortFunc(t.consumers, func(a, b adoptedConsumer) int { return a.stamp.Compare(b.stamp) })
	return t
}

// finish cancels the consumers that the previous leader would have cancelled, or did without the
// holder hearing of it.
func (t *adoption) finish(sessions []resumed) {
	unchecked := map[uint64][]*consumer{} // by vhost
	for _, c := range t.consumers {
		ch := c.channel
		ch.mu.Lock()
		hasHolder := ch.session.attachment != nil
		if c.joined = true; !hasHolder { // a client has resumed it on a new connection
			c.reportJoined()
		}
		ch.mu.Unlock()
		c.suspendIfRestricted()
		if c.unchecked { // a change of permissions has skipped it until now
			vhost := ch.session.Vhost.Number
			unchecked[vhost] = append(unchecked[vhost], c.consumer)
		}
		switch {
		case c.queue.deleted:
			ch.cancelConsumer(c.consumer, Cancellation{Cause: QueueGone})
		case c.gone && hasHolder: // most clients subscribe again only on a new connection
			ch.session.end(reasonReaderGone)
		case c.gone:
			ch.cancelConsumer(c.consumer, Cancellation{Cause: readerGone})
		case c.timedOut:
			ch.cancelConsumer(c.consumer, Cancellation{Cause: AckTimeout, Timeout: c.timeout})
		}
	}
	for _, s := range sessions {
		s.session.resuming.Store(false)
		s.handling.Unlock()
	}
	for _, vhost := range sortedKeys(unchecked) {
		t.leadership.start(func() { t.leadership.checkAdopted(unchecked[vhost]) })
	}
}

func (t *adoption) queue(number uint64) *adoptedQueue {
	q := t.queues[number]
	if q == nil {
		q = &adoptedQueue{dispatcher: t.leadership.dispatcher(number)}
		if q.deleted = q.dispatcher == nil; q.deleted { // its deliveries can still be settled
			q.dispatcher = dispatch.New(t.leadership.dispatchEnv, fsm.QueueInfo{Number: number})
			q.dispatcher.Close(false)
		}
		t.queues[number] = q
	}
	return q
}

// addChannel opens a channel as a report describes it, and tells a holder which of its deliveries have
// been requeued.
func (t *adoption) addChannel(s *Session, state *link.ChannelState) (ch *Channel) {
	l := t.leadership
	s.countObject(quota.Channel(), 1)
	s.mu.Lock()
	ch = s.addChannel(state.Number)
	s.mu.Unlock()
	ch.configure(&state.Settings)
	resumed := t.resumeConsumers(ch, state)
	counts := t.deliveryCounts(state.Holdings)

	ch.mu.Lock()
	defer ch.mu.Unlock()
	ch.lastTag = state.LastTag
	if state.ReplyAddress != "" {
		ch.replies = replyConsumer{tag: state.ReplyTag, address: state.ReplyAddress}
		l.replies.put(state.ReplyAddress, ch)
	}
	consumers := make(map[uint64]*dispatch.Consumer, len(state.Consumers))
	for i := range resumed {
		consumers[resumed[i].id] = &resumed[i].Consumer
		resumed[i].addTo(ch, &state.Consumers[i])
	}
	var expired []uint64
	timedOut, timeoutOf := map[uint64]bool{}, ch.timeoutsOf()
	now, since := l.age(), time.Duration(-1<<63)
	for i, h := range state.Holdings {
		q, c := t.queues[h.Queue], consumers[h.Consumer]
		e := unacked.Delivery{Tag: h.Tag, Dispatcher: q.dispatcher, Consumer: c, Sequence: h.Sequence}
		if counts[i] >= 0 && counts[i] != int64(h.Count) { // the message has been requeued
			if h.State == link.Unacked {
				expired, timedOut[h.Consumer] = append(expired, h.Tag), true
				ch.timedOut.Add(h.Tag, timeoutOf(e))
			}
			continue
		}
		since = max(since, now-h.Age) // outstanding deliveries must be ordered by age
		e.Since = since
		ch.noteTimeout(timeoutOf(e))
		if h.State == link.Uncommitted {
			ch.addReserved(e)
		} else {
			ch.unacked.Add(e)
		}
		holding := dispatch.Holding{Sequence: h.Sequence, Window: ch.window, Consumer: c}
		if c != nil {
			c.UseCredit()
		}
		if counts[i] >= 0 && !q.dispatcher.IsStream() {
			q.holdings = append(q.holdings, holding)
		}
	}
	for i, c := range resumed {
		if c.timedOut = timedOut[c.id]; c.timedOut {
			ch.window.Remove(&c.Consumer)
		}
		if !state.Consumers[i].Retired {
			c.suspendIfRestricted()
			t.consumers = append(t.consumers, c)
		}
	}
	if a := s.attachment; a != nil {
		a.expired(ch, expired)
	}
	return ch
}

// addTo adds the consumer to its channel. One that is leaving, retired or gone receives nothing. The
// caller holds the channel's mu.
func (c *adoptedConsumer) addTo(ch *Channel, sub *link.Subscription) {
	c.Prefetch, c.timeout = sub.Prefetch, sub.Consumer.Timeout
	if ch.linkCredit.Load() {
		c.Link = dispatch.ResumeLinkCredit(sub.Limit, sub.Delivered)
	}
	if sub.Retired {
		ch.window.Add(&c.Consumer)
		ch.noteTimeout(c.timeout)
	} else {
		arguments := sub.Consumer.Arguments
		if len(arguments) == 0 && sub.Stream != nil { // they may have been too large to keep
			arguments = sub.Stream.Expression
		}
		c.object = ch.session.consumerObject(arguments, false, !c.Unlimited)
		ch.session.countObject(c.object, 1)
		ch.addConsumer(c.consumer)
	}
	if sub.Retired || sub.Leaving || c.gone {
		ch.window.Remove(&c.Consumer)
	}
}

// deliveryCounts returns the current delivery count of each holding's message, or -1 if it is gone.
func (t *adoption) deliveryCounts(holdings []link.Holding) []int64 {
	order := make([]int, len(holdings))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(holdings[a].Queue, holdings[b].Queue) })
	counts := make([]int64, len(holdings))
	var sequences []uint64
	for len(order) > 0 {
		number := holdings[order[0]].Queue
		for sequences = sequences[:0]; len(sequences) < len(order) && holdings[order[len(sequences)]].Queue == number; {
			sequences = append(sequences, holdings[order[len(sequences)]].Sequence)
		}
		t.queue(number)
		for i, count := range t.leadership.machine.DeliveryCounts(number, sequences) {
			counts[order[i]] = count
		}
		order = order[len(sequences):]
	}
	return counts
}
