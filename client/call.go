package client

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/protocol/native"
)

// call is a request other than a publish or a settlement, on its way. Its frame is sent again over the next link
// unless once says that a repetition could take effect twice.
type call struct {
	rid       uint64
	publishes bool // a transaction that does: it waits as publishes do
	load
	once     bool
	over     uint64       // epoch of the only link that it may go over; 0: any
	lasts    bool         // goes on when its context has ended
	internal bool         // of the restoring of one link; not sent again
	sent     uint64       // epoch of the last link that it was sent over; 0: none
	answer   native.Frame // to be decoded into; nil when the reply is all
	reply    native.Reply
	body     []byte // of a get
	epoch    uint64 // of the link that answered
	behind   uint64 // publishes of lower sequences were made before it
	err      error
	done     chan struct{} // closed by finish, once
	after    func(*call)   // called with mu held when the call succeeded
	removes  bool          // after is called, too, when its context ends on the way: what may be gone is not declared again
}

func (k *call) finish(l *link, err error) {
	k.err = err
	if l != nil {
		k.epoch = l.epoch
	}
	close(k.done)
}

// channel is the number of the one that it is made on.
func (k *call) channel() uint32 {
	head, _ := native.PeekHead(k.frame[native.HeaderBytes:])
	return head.Channel
}

func sortedCalls(calls map[uint64]*call) []*call {
	out := make([]*call, 0, len(calls))
	for _, k := range calls {
		if !k.internal {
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

func (c *Connection) rid() uint64 {
	c.lastRID += 2
	return c.lastRID
}

// do sends the frame that make builds for a request id and waits for its answer.
func (c *Connection) do(ctx context.Context, k *call, make func(rid uint64) native.Frame) error {
	return c.doBytes(ctx, k, func(b []byte, rid uint64) []byte {
		b = native.Append(b, make(rid))
		if k.err = fits(b); k.err != nil {
			return nil
		}
		return b
	})
}

// fits returns an error for a frame that the broker does not take. It would end the connection for it, and each one over
// which the frame is sent again.
func fits(frame []byte) error {
	if size := len(frame) - native.HeaderBytes; size > native.DefaultFrameMax {
		return fmt.Errorf("%w: a frame of %d bytes, at most %d are allowed: the properties, the arguments or a direct reply are too large", ErrContentTooLarge, size, native.DefaultFrameMax)
	}
	return nil
}

// doBytes is do for frames that make appends with mu held; when it returns nil, nothing is sent and k.err returned.
func (c *Connection) doBytes(ctx context.Context, k *call, make func(b []byte, rid uint64) []byte) error {
	if err := ctx.Err(); err != nil && !k.lasts {
		return err
	}
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return ErrClosed
	}
	k.rid, k.done, k.behind = c.rid(), newDone(), c.pub.first+uint64(len(c.pub.ring))
	if k.frame = make(nil, k.rid); k.frame == nil {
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
		if c.calls[k.rid] != k { // answered meanwhile
			c.mu.Unlock()
			return k.err
		}
		switch {
		case k.lasts:
		case k.next > 0: // the broker has parts of it: it gets the rest, if the link lasts
			k.answer, k.over = nil, c.epoch
		default:
			delete(c.calls, k.rid)
			if k.removes && k.sent != 0 {
				k.after(k)
			}
		}
		err := c.lastErr
		c.mu.Unlock()
		if err != nil {
			return fmt.Errorf("%w (%w)", ctx.Err(), err)
		}
		return ctx.Err()
	}
}

func newDone() chan struct{} { return make(chan struct{}) }

// receive handles one frame. An error ends the link.
func (c *Connection) receive(l *link, t native.Type, payload []byte) error {
	switch t {
	case native.TypePublish.Response():
		var ok native.PublishOK
		if err := native.DecodePublishOK(payload, &ok); err != nil {
			return err
		}
		return c.confirmed(&ok)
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
		return c.settled(&r)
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
		_, consumer := c.addressee(f.Channel, f.ConsumerTag)
		if consumer != nil {
			consumer.leave()
			if f.QueueGone { // it must not come back over the next link: nobody would consume from it
				c.topology.forgetQueue(consumer.request.Queue)
			}
		}
		c.mu.Unlock()
		if consumer != nil {
			consumer.end(ErrCancelled)
		}
		return nil
	case native.TypeFlow:
		var f native.Flow
		if err := native.Decode(payload, &f); err != nil {
			return err
		}
		c.flow(l, &f)
		return nil
	case native.TypeHeartbeat:
		var f native.Heartbeat
		if err := native.Decode(payload, &f); err != nil {
			return err
		}
		c.mu.Lock()
		c.remember(f.Members)
		c.mu.Unlock()
		return nil
	case native.TypeReturn: // the publish's response says it too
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
		f := &follower{r.Leader, r.Members}
		c.learn(f)
		return f
	}
	if t.IsResponse() {
		return c.answered(l, t, payload)
	}
	return nil // what later brokers may push
}

// unawaited takes the answer to a body part, or to a request that was given up. The caller holds mu.
func (c *Connection) unawaited(l *link, t native.Type, r *native.Reply, payload []byte) error {
	if t == native.TypeBodyPart.Response() {
		c.arrived(native.PartBytes)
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
	if ch := c.channels[r.Channel]; ch != nil && !ch.closed && get.DeliveryTag != 0 { // the message is for others
		_, _ = (&Delivery{DeliveryTag: get.DeliveryTag, ch: ch, epoch: l.epoch}).gather(requeue)
	}
	return nil
}

func (c *Connection) answered(l *link, t native.Type, payload []byte) error {
	var r native.Reply
	if err := native.DecodeReply(t, payload, &r); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.calls[r.RID]
	if k == nil {
		if r.RID == 0 {
			return refusal(&r) // of no request: the broker ends the connection
		}
		return c.unawaited(l, t, &r, payload)
	}
	if retryable(r.Code) && (!k.once || r.Code != native.LeadershipLost) {
		return refusal(&r) // the link ends; lost and begin do the rest
	}
	delete(c.calls, r.RID)
	if k.publishes {
		c.arrived(len(k.frame) - k.last)
	}
	if t == native.TypeChannelClose.Response() { // or refused, since it was not open
		delete(c.channels, r.Channel)
	}
	k.reply = r
	err := refusal(&r)
	if err == nil && k.answer != nil {
		err = native.Decode(payload, k.answer)
		if get, ok := k.answer.(*native.GetOK); ok {
			k.body = l.body(&get.Delivery)
		}
	}
	if err == nil && k.after != nil {
		k.after(k)
	}
	if r.Code == native.LeadershipLost {
		err = fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
	}
	k.finish(l, err)
	var refused *Error
	if err != nil && !errors.As(err, &refused) && !errors.Is(err, ErrOutcomeUnknown) {
		return err
	}
	return nil
}
