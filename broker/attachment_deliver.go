package broker

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/leader/unacked"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

var _ Receiver = (*attachment)(nil)

// Deliver implements Receiver.
func (a *attachment) Deliver(d Delivery) {
	delivery := linkDelivery(&d)
	if d.consumer == 0 { // a direct reply, whose slices the link must not retain
		delivery.Tag, delivery.Message = 0, &fsm.Message{RoutingKey: d.Message.RoutingKey,
			Properties: d.Message.Properties, Body: connio.RetainBody(d.Message.Body)}
	}
	if expires := d.Message.Expires; expires != 0 && a.session.mqttID != "" {
		delivery.Lifetime = min(max(expires-a.session.leadership.clock.Now(), 1), expires)
	}
	if d.Message.WithBCC != nil && a.session.mqttID != "" { // the front end needs the keys, and sends no arrays
		delivery.Message = new(*d.Message)
		delivery.Message.Properties = *d.Message.WithBCC
	}
	a.send(delivery)
}

// send passes a delivery to the holder, and uses credit for it.
func (a *attachment) send(d link.Delivery) {
	a.spent.Add(int64(d.Cost()))
	a.link.holder.Deliver(a.lane, d)
}

func linkDelivery(d *Delivery) link.Delivery {
	return link.Delivery{Channel: d.Channel, Quorum: d.Quorum, Tag: d.Tag, Queue: d.queue, Consumer: d.consumer,
		Message: d.Message}
}

// Writable implements Receiver.
func (a *attachment) Writable() bool {
	if a.canDeliver() {
		return true
	}
	a.stalled.Store(true)
	return a.canDeliver() // drained may have run before stalled was set
}

func (a *attachment) canDeliver() bool {
	select {
	case <-a.session.ended:
		return false
	default:
		return a.spent.Bytes() < link.InitialCredit && a.link.writable()
	}
}

// Full implements Receiver. Gets may exceed the credit by as much as a local client's may buffer.
func (a *attachment) Full() bool { return a.spent.Bytes() >= connio.MaxBuffered || !a.link.writable() }

// evictIfStalled ends the session if its unread delivery at QoS 0 delays other traffic. The caller holds
// handling.
func (a *attachment) evictIfStalled(socket *link.Socket) {
	s, size := a.session, a.qos0.Report(int64(socket.Sent), socket.Pending)
	if size > 0 && !a.hasEnded() && s.leadership.links.outgoing.Large.DelaysOtherTraffic(s.Vhost.Name, size) {
		s.evict("the client reads a large QoS 0 message too slowly, and other deliveries need its memory; " +
			"read faster or raise --memory")
	}
}

// Cancelled implements Receiver.
func (a *attachment) Cancelled(c Cancellation) {
	if a.hasEnded() { // the end deletes exclusive queues, and a client does not recover a cancelled consumer
		return
	}
	a.event(&link.Event{Kind: link.Cancelled, Channel: c.Channel, Number: c.consumer, Cause: uint8(c.Cause),
		Timeout: c.Timeout})
}

// expired tells the holder that a channel's deliveries with the given ascending tags have been
// requeued. The caller holds the channel's mu.
func (a *attachment) expired(ch *Channel, tags []uint64) {
	var runs []fsm.Run
	for _, tag := range tags {
		runs = link.AppendTag(runs, tag)
	}
	if len(runs) > 0 {
		a.event(&link.Event{Kind: link.Expired, Channel: ch.ID, Tags: runs, Timeout: ch.timedOut.Timeout})
	}
}

// drained resumes deliveries if they had to wait.
func (a *attachment) drained() {
	if a.stalled.Swap(false) {
		a.session.Drained()
	}
}

// Credit implements link.Leader.
func (k *memberLink) Credit(lane uint64, bytes int) {
	if a := k.begin(lane); a != nil {
		a.handling.Unlock()
		a.qos0.Credited(&a.spent, int64(bytes))
		a.spent.Add(-int64(bytes))
		a.drained()
	}
}

// setLimit handles the notice link.SetLimit. ch may be nil. The caller holds handling.
func (a *attachment) setLimit(ch *attachedChannel, m *link.Limit) {
	if m.Confirm {
		a.event(&link.Event{Kind: link.LimitsConfirmed})
	}
	if ch != nil {
		ch.mu.Lock()
		c := ch.consumers.Get(m.Tag)
		found := c != nil && c.id == m.Consumer && c.Link != nil
		if found {
			c.endDrain()
		}
		ch.mu.Unlock()
		if found {
			c.SetLimit(m.Total)
			if m.Drain {
				a.startDrain(c, m.Token)
				return
			}
		}
	}
	if m.Token != 0 {
		a.event(&link.Event{Kind: link.LimitApplied, Number: m.Token})
	}
}

// startDrain drains a consumer's link credit once the session's publishes and requeues have taken
// effect. If the consumer or the session ends first, the holder learns of that instead.
func (a *attachment) startDrain(c *consumer, token uint64) {
	s := a.session
	ctx, cancel := context.WithCancel(context.Background())
	c.channel.mu.Lock()
	c.stopDrain = cancel
	c.channel.mu.Unlock()
	s.leadership.start(func() {
		if s.submissions.WaitVisible(ctx) == nil { // fails when the leadership ends
			s.leadership.sweeper.AwaitDeadLetters(ctx, s.submissions)
			c.Drain(ctx, func() { a.event(&link.Event{Kind: link.LimitApplied, Number: token}) })
		}
	})
}

// endDrain stops the consumer's drain, if one is running. The caller holds the channel's mu.
func (c *consumer) endDrain() {
	if c.stopDrain != nil {
		c.stopDrain()
		c.stopDrain = nil
	}
}

// settleRuns settles the deliveries in runs of tags. It ignores tags that are not outstanding: the
// holder has checked them, so they have timed out since or were settled under an earlier leader.
// Automatic acknowledgements are not counted as the client's.
func (ch *Channel) settleRuns(kind fsm.SettleKind, runs []fsm.Run, auto bool) {
	t := unacked.PooledSet()
	defer t.Recycle()
	ch.mu.Lock()
	for _, r := range runs {
		ch.unacked.Take(r.From, r.To, t.Add)
	}
	if releasesCreditEarly(kind) {
		t.ReleaseCredit()
	}
	ch.window.UnlockAndClaim()
	if !auto {
		ch.settle(kind, t)
		return
	}
	for i := range t.Groups {
		p := &t.Groups[i]
		later := creditedLater(kind, p)
		p.Settler.Settle(ch.session.submissions, kind, later, p.Sequences()...)
	}
}
