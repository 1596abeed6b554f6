package client

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/protocol/native"
)

// call is a pending request other than a publish, ack or nack. After a reconnection it is sent
// again, unless noRetry is set.
type call struct {
	rid       uint64
	publishes bool // the call is a transaction that publishes, so flow control applies to it
	outbound
	noRetry   bool
	onlyEpoch uint64 // number of the only network connection that may carry the call; 0 means any
	// settles holds the tags of a transaction's deliveries, if they can prove that an attempt had no
	// effect. The transaction is then resent despite noRetry.
	settles   []uint64
	detached  bool         // the call is sent even if the caller's context has ended
	restoring bool         // the call recreates state after a reconnection, and is never resent
	sentEpoch uint64       // number of the network connection that the call was last sent on; 0 if unsent
	resent    bool         // the call was sent on more than one network connection
	response  native.Frame // the response is decoded into this frame; nil if it has no fields
	reply     native.Reply
	body      []byte // message body, for a get
	epoch     uint64 // number of the network connection that carried the response
	afterSeq  uint64 // publishes with a lower sequence number were made before this call
	err       error
	done      chan struct{} // closed by finish
	onSuccess func(*call)   // runs with mu held when the call succeeds
	guard     *native.Guard // precedes the request; nil unless set by Connection.protect
	// forget is set for a request that deletes a queue, exchange or binding. It removes that object
	// from the recorded topology when the call succeeds or, unless the deletion is conditional, when
	// its outcome is unknown.
	forget      func(*topology)
	conditional bool
	onlyCreates bool // the request changes nothing that exists, so it is resent even without a guard
	// recent marks a request that older servers do not know. They reject it and disconnect.
	recent      bool
	disconnects int // see keepsDisconnecting
}

func (k *call) finish(l *link, err error) {
	k.err = err
	if l != nil {
		k.epoch = l.epoch
	}
	close(k.done)
}

// channel returns the number of the channel that the call belongs to.
func (k *call) channel() uint32 {
	head, _ := native.PeekHead(k.frame[native.HeaderBytes:])
	return head.Channel
}

func sortedCalls(calls map[uint64]*call) []*call {
	out := make([]*call, 0, len(calls))
	for _, k := range calls {
		if !k.restoring {
			out = append(out, k)
		}
	}
	slices.SortFunc(out, func(a, b *call) int {
		if a.rid < b.rid {
			return -1
		}
		return 1
	})
	return out
}

func (c *Connection) nextRID() uint64 {
	c.lastRID += 2
	return c.lastRID
}

// do sends the frame that build creates for a new request ID and waits for the response.
func (c *Connection) do(ctx context.Context, k *call, build func(rid uint64) native.Frame) error {
	return c.doBytes(ctx, k, func(b []byte, rid uint64) []byte {
		b = native.Append(b, build(rid))
		if k.err = checkFrameSize(b); k.err != nil {
			return nil
		}
		return b
	})
}

// checkFrameSize rejects a frame that exceeds the broker's size limit. The broker would close the
// network connection on receiving it, and again each time the frame was resent.
func checkFrameSize(frame []byte) error {
	if size := len(frame) - native.HeaderBytes; size > native.DefaultFrameMax {
		return fmt.Errorf("%w: frame of %d bytes exceeds the limit of %d; reduce the size of the properties, "+
			"the arguments or the direct reply", ErrContentTooLarge, size, native.DefaultFrameMax)
	}
	return nil
}

// doBytes is like do, but build appends encoded frames and runs with mu held. If build returns nil,
// doBytes sends nothing and returns k.err.
func (c *Connection) doBytes(ctx context.Context, k *call, build func(b []byte, rid uint64) []byte) error {
	if err := ctx.Err(); err != nil && !k.detached {
		return err
	}
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return c.Err()
	}
	k.rid, k.done, k.afterSeq = c.nextRID(), make(chan struct{}), c.pub.first+uint64(len(c.pub.ring))
	if k.frame = build(nil, k.rid); k.frame == nil {
		c.mu.Unlock()
		return k.err
	}
	c.calls[k.rid] = k
	if l := c.ready; l != nil {
		c.send(l, k)
		l.signal()
	}
	c.mu.Unlock()
	select {
	case <-k.done:
		return k.err
	case <-ctx.Done():
		c.mu.Lock()
		if c.calls[k.rid] != k { // the response arrived in the meantime
			c.mu.Unlock()
			return k.err
		}
		switch {
		case k.detached:
		case k.next > 0: // the request is partly sent: send the rest, but not after a reconnection
			k.response, k.onlyEpoch, k.settles = nil, c.epoch, nil
		default:
			delete(c.calls, k.rid)
			c.outcomeUnknown(k)
		}
		err := c.lastErr
		c.mu.Unlock()
		if err != nil {
			return fmt.Errorf("%w (%w)", ctx.Err(), err)
		}
		return ctx.Err()
	}
}

// receive dispatches one frame from the broker. If it returns an error, the network connection is
// closed.
func (c *Connection) receive(l *link, t native.Type, payload []byte) error {
	switch t {
	case native.TypePublish.Response():
		var ok native.PublishOK
		if err := native.DecodePublishOK(payload, &ok); err != nil {
			return err
		}
		return c.handleConfirm(&ok)
	case native.TypeDeliver:
		var d native.Deliver
		if err := native.DecodeDeliver(payload, &d); err != nil {
			return err
		}
		return c.deliver(l, &d)
	case native.TypeAck.Response(), native.TypeNack.Response():
		var r native.SettleOK
		if err := native.DecodeSettleOK(t, payload, &r); err != nil {
			return err
		}
		return c.handleSettleReply(&r)
	case native.TypeResume.Response():
		var ok native.ResumeOK
		if err := native.Decode(payload, &ok); err != nil {
			return err
		}
		return c.handleResumeReply(l, &ok)
	case native.TypeBodyPart:
		var p native.BodyPart
		if err := native.Decode(payload, &p); err != nil {
			return err
		}
		return l.addPart(&p)
	case native.TypeCancel:
		var f native.Cancel
		if err := native.Decode(payload, &f); err != nil {
			return err
		}
		c.mu.Lock()
		_, consumer := c.lookupConsumer(f.Channel, f.ConsumerTag)
		if consumer != nil {
			consumer.detach()
			if f.QueueGone { // do not redeclare a deleted queue after a reconnection
				c.topology.forgetQueue(consumer.request.Queue)
			}
		}
		c.mu.Unlock()
		if consumer != nil {
			consumer.end(ErrCancelled)
		}
		return nil
	case native.TypeExpired:
		var f native.Expired
		if err := native.Decode(payload, &f); err != nil {
			return err
		}
		c.handleExpired(&f)
		return nil
	case native.TypeFlow:
		var f native.Flow
		if err := native.Decode(payload, &f); err != nil {
			return err
		}
		c.handleFlow(l, &f)
		return nil
	case native.TypeHeartbeat:
		var f native.Heartbeat
		if err := native.Decode(payload, &f); err != nil {
			return err
		}
		c.mu.Lock()
		c.recordMembers(f.Members)
		c.mu.Unlock()
		return nil
	case native.TypeReturn: // not reported, because the publish response already shows that no queue was reached
		var f native.Return
		if err := native.Decode(payload, &f); err != nil {
			return err
		}
		l.takeParts(f.Upload)
		return nil
	case native.TypeRedirect:
		var r native.Redirect
		if err := native.Decode(payload, &r); err != nil {
			return err
		}
		f := &notLeaderError{leader: r.Leader, members: r.Members}
		c.recordRedirect(f)
		return f
	}
	if t.IsResponse() {
		return c.handleReply(l, t, payload)
	}
	return nil // ignore frame types that newer brokers may send
}

// handleOrphanReply handles a response that no caller waits for: the response to a body part or to
// an abandoned request. The caller holds mu.
func (c *Connection) handleOrphanReply(l *link, t native.Type, r *native.Reply, payload []byte) error {
	if t == native.TypeBodyPart.Response() {
		if r.Code == native.ContentTooLarge {
			c.pub.skipParts(l, r.RID)
		}
		c.creditBytes(native.PartBytes)
	}
	if t == native.TypeCancel.Response() {
		l.cancelAnswered(r.RID)
	}
	if t != native.TypeGet.Response() || r.Code != native.OK {
		return nil
	}
	var get native.GetOK
	if err := native.Decode(payload, &get); err != nil {
		return err
	}
	l.takeParts(get.Upload)
	// The caller of this get has stopped waiting. Requeue the message so that other consumers can
	// receive it.
	if ch := c.channels[r.Channel]; ch != nil && !ch.closed && get.DeliveryTag != 0 {
		ch.lastTag = get.DeliveryTag
		_, _ = (&Delivery{DeliveryTag: get.DeliveryTag, ch: ch, epoch: l.epoch}).enqueueLocked(settleUnseen)
	}
	return nil
}

func (c *Connection) handleReply(l *link, t native.Type, payload []byte) error {
	var r native.Reply
	if err := native.DecodeReply(t, payload, &r); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.calls[r.RID]
	if k == nil {
		if r.RID == 0 {
			return replyError(&r) // a connection-level error: the broker is closing the network connection
		}
		return c.handleOrphanReply(l, t, &r, payload)
	}
	if retryable(r.Code) && (!k.noRetry || len(k.settles) > 0 || r.Code != native.LeadershipLost) {
		return replyError(&r) // forces a reconnection, after which the call is resent
	}
	delete(c.calls, r.RID)
	if k.publishes {
		c.creditBytes(len(k.frame) - k.last)
	}
	if t == native.TypeChannelClose.Response() { // forget the channel even on an error, which means that it was not open
		delete(c.channels, r.Channel)
	}
	k.reply = r
	err := replyError(&r)
	if k.recent && r.Code == native.CommandInvalid {
		err = upgradeError(t.Request().String())
	}
	if err == nil && k.response != nil {
		err = native.Decode(payload, k.response)
		if get, ok := k.response.(*native.GetOK); ok {
			k.body = l.body(&get.Delivery)
			if ch := c.channels[r.Channel]; ch != nil && get.DeliveryTag != 0 {
				ch.lastTag = get.DeliveryTag
				ch.held.add(&get.Delivery, nil)
			}
		}
	}
	if err == nil && k.onSuccess != nil {
		k.onSuccess(k)
	}
	if err == nil && k.forget != nil {
		k.forget(&c.topology)
	}
	if r.Code == native.LeadershipLost || r.Code == native.SequenceTooOld && k.guard != nil {
		c.outcomeUnknown(k)
		err = fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
	}
	k.finish(l, err)
	var refused *Error
	if err != nil && !errors.As(err, &refused) && !errors.Is(err, ErrOutcomeUnknown) {
		return err
	}
	return nil
}
