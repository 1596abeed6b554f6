package native

import (
	"cmp"
	"context"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend/guard"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

// serve handles one frame. It returns false if the connection must close.
func (n *connection) serve(t native.Type, payload []byte) bool {
	if !n.resumable && !n.mayPrecedeResume(t, payload) {
		return n.refuse(t, payload, native.NoLeader, "NO_LEADER - the login cannot be checked now, so the connection "+
			"may only resume its session")
	}
	g := n.guard
	n.guard = nil
	if t == native.TypePublish { // fast path for the most frequent frame
		var p native.Publish
		if err := native.DecodePublish(payload, &p); err != nil {
			return n.refuse(t, payload, native.SyntaxError, "SYNTAX_ERROR - "+err.Error())
		}
		c := n.channels[p.Channel]
		if c == nil {
			return n.serveWithoutChannel(t, p.Head)
		}
		n.publish(c, &p, len(payload))
		return true
	}
	n.flush()
	if t == native.TypeHeartbeat {
		return true
	}
	f := newRequest(t)
	if f == nil {
		return n.refuse(t, payload, native.CommandInvalid, "COMMAND_INVALID - unexpected frame from a client: "+t.String())
	}
	if err := native.Decode(payload, f); err != nil {
		return n.refuse(t, payload, native.SyntaxError, "SYNTAX_ERROR - "+err.Error())
	}
	head, err := native.PeekHead(payload)
	if err != nil {
		return n.refuse(t, payload, native.SyntaxError, "SYNTAX_ERROR - "+err.Error())
	}
	if next, ok := f.(*native.Guard); ok {
		n.guard = next
		return true
	}
	if n.returning {
		return n.resumeHere(f, payload)
	}
	if open, ok := f.(*native.ResumingChannelOpen); ok {
		if !n.expectResume(open) {
			n.openChannel(head, len(payload))
		}
		return true
	}
	c := n.channels[head.Channel]
	if c == nil {
		return n.serveWithoutChannel(t, head)
	}
	if err := cmp.Or(check(f), checkAccessRequest(f), n.checkGuard(g, t, head)); err != nil {
		c.runOrEnqueue(len(payload), func() {
			if tx, ok := f.(*native.Tx); ok {
				n.abandonUploads(tx)
			}
			n.fail(t, head, err)
		})
		return true
	}
	switch f := f.(type) { // acks and nacks do not block, so they can usually skip the channel's request queue
	case *native.Ack:
		c.settle(len(payload), func() { c.Settle(fsm.Acknowledge, ranges(f.Ranges), c.settleCallback(t, f.RID)) })
		return true
	case *native.Resume:
		n.resume(f)
		return true
	case *native.UnseenNack:
		kind := fsm.Reject
		if f.Requeue && f.Unseen {
			kind = fsm.Unseen
		} else if f.Requeue {
			kind = fsm.Return
		}
		c.settle(len(payload), func() { c.Settle(kind, ranges(f.Ranges), c.settleCallback(t, f.RID)) })
		return true
	case *native.BodyPart:
		// Queue the request so that the connection keeps reading frames: BodyPart waits while
		// publishing is blocked.
		c.requests.Do(len(payload), func() {
			if err := n.session.BodyPart(n.Context(), f.Upload, f.Offset, f.Total, f.Bytes, f.RID, plainCompleter{c, t}); err != nil {
				n.fail(t, head, err)
			}
		})
		return true
	case *native.SeenChannelClose:
		if f.Listed && !(c.reopened && c.requests.Busy()) { // at once, in case the connection closes first
			c.counted.Load().ListSeen(ranges(f.Seen))
		}
		delete(n.channels, head.Channel)
		n.trackClosing(c)
	}
	c.requests.Do(len(payload), func() { n.respond(c, head, f, g) })
	return true
}

// runOrEnqueue runs a request immediately if no earlier request of the channel is queued or
// running, and enqueues it otherwise.
func (c *channel) runOrEnqueue(bytes int, request func()) {
	if c.requests.Busy() {
		c.requests.Do(bytes, request)
		return
	}
	request()
}

// settle runs an ack or nack, normally after the channel's queued requests. While publishing is
// blocked or throttled, it runs the ack or nack immediately, unless a request to reopen the channel
// may still be queued.
func (c *channel) settle(bytes int, request func()) {
	busy := c.requests.Busy()
	if c.reopened = c.reopened && busy; busy && (c.reopened || !c.connection.session.HeldUp()) {
		c.requests.Do(bytes, request)
		return
	}
	request()
}

// newRequest returns an empty request frame of type t to decode into. It returns nil if t is not a
// request, and for publishes and heartbeats, which are handled separately.
func newRequest(t native.Type) native.Frame {
	switch t {
	case native.TypeChannelOpen:
		return &native.ResumingChannelOpen{}
	case native.TypeChannelClose:
		return &native.SeenChannelClose{}
	case native.TypeExchangeDeclare:
		return &native.ExchangeDeclare{}
	case native.TypeExchangeDelete:
		return &native.ExchangeDelete{}
	case native.TypeQueueDeclare:
		return &native.QueueDeclare{}
	case native.TypeQueueDelete:
		return &native.QueueDelete{}
	case native.TypeBind:
		return &native.Bind{}
	case native.TypeUnbind:
		return &native.Unbind{}
	case native.TypeConsume:
		return &native.Consume{}
	case native.TypeAck:
		return &native.Ack{}
	case native.TypeCancel:
		return &native.ReleasingCancel{}
	case native.TypeNack:
		return &native.UnseenNack{}
	case native.TypeGet:
		return &native.Get{}
	case native.TypeQos:
		return &native.ConsumerQos{}
	case native.TypePurge:
		return &native.Purge{}
	case native.TypeTx:
		return &native.Tx{}
	case native.TypeList:
		return &native.List{}
	case native.TypeClusterStatus:
		return &native.ClusterStatusRequest{}
	case native.TypeVhostPut:
		return &native.VhostPut{}
	case native.TypeVhostDelete:
		return &native.VhostDelete{}
	case native.TypeBodyPart:
		return &native.BodyPart{}
	case native.TypePeek:
		return &native.Peek{}
	case native.TypeMove:
		return &native.Move{}
	case native.TypePolicyPut:
		return &native.PolicyPut{}
	case native.TypePolicyDelete:
		return &native.PolicyDelete{}
	case native.TypeLimitPut:
		return &native.LimitPut{}
	case native.TypeObserve:
		return &native.Observe{}
	case native.TypeGuard:
		return &native.Guard{}
	case native.TypeResume:
		return &native.Resume{}
	}
	return newAccessRequest(t)
}

// openChannel opens a channel. The first channel also starts the session.
func (n *connection) openChannel(head native.Head, bytes int) {
	if n.session == nil {
		if err := n.openSession(); err != nil {
			n.fail(native.TypeChannelOpen, head, err)
			return
		}
	}
	if c := n.closing[head.Channel]; c != nil {
		delete(n.closing, head.Channel)
		if c.requests.Busy() { // the earlier close must be answered first
			n.channels[head.Channel], c.reopened = c, true
			c.requests.Do(bytes, func() { n.reopen(c, head) })
			return
		}
	}
	b, err := n.session.Channel(head.Channel)
	if err != nil {
		n.fail(native.TypeChannelOpen, head, err)
		return
	}
	n.channels[head.Channel] = newChannel(b, n)
	n.ok(native.TypeChannelOpen, head)
}

// reopen opens a channel number again. It runs from the channel's request queue, after the request
// that closed the channel.
func (n *connection) reopen(c *channel, head native.Head) {
	b, err := n.session.Channel(head.Channel)
	if err != nil { // requests queued after this one assume an open channel, so disconnect
		n.fail(native.TypeChannelOpen, head, err)
		n.Out.Close()
		return
	}
	if n.Context().Err() != nil {
		b.Close() // the session may have closed its channels before this one was added
		return
	}
	c.Channel = b
	c.counted.Store(b)
	n.ok(native.TypeChannelOpen, head)
}

// maxClosing limits how many channels of a connection may be waiting for the response to their
// close request. At the limit, the connection stops reading frames until one of those closes has
// finished.
const maxClosing = 256

// trackClosing remembers a closing channel, so that the client can reopen its number without
// waiting for the response.
func (n *connection) trackClosing(c *channel) {
	if len(n.closing) >= maxClosing {
		for number, old := range n.closing {
			if !old.requests.Busy() {
				delete(n.closing, number)
			}
		}
	}
	if len(n.closing) >= maxClosing {
		for number, old := range n.closing {
			old.requests.Rest()
			delete(n.closing, number)
			break
		}
	}
	n.closing[c.number] = c
}

// serveWithoutChannel responds to a request on a channel that is not open, which on a follower is
// every request. The connection stays open.
func (n *connection) serveWithoutChannel(t native.Type, head native.Head) bool {
	if n.session == nil && t == native.TypeClusterStatus { // status must work without a leader
		status, err := n.status(n.Context())
		if err != nil {
			n.fail(t, head, err)
			return true
		}
		n.send(&native.ClusterStatusOK{Reply: native.Reply{Head: head, Of: t}, ClusterStatus: status})
		return true
	}
	if n.session == nil {
		n.fail(t, head, n.server.broker.Refusal())
		return true
	}
	n.reply(t, head, native.ChannelError, "CHANNEL_ERROR - the channel is not open")
	return true
}

func (n *connection) ok(t native.Type, head native.Head) {
	n.send(&native.Reply{Head: head, Of: t})
}

// maxText limits the length of an error text in bytes, since it may quote client input.
const maxText = 2048

func (n *connection) reply(t native.Type, head native.Head, code native.Code, text string) {
	n.server.broker.Refused()
	r := native.Reply{Head: head, Code: code, Message: clipTo(text, maxText), Of: t}
	n.Out.Append(func(b []byte) []byte { return native.AppendReply(b, &r) })
}

func (n *connection) fail(t native.Type, head native.Head, err error) {
	if t == native.TypeTx && n.session != nil {
		broker.ReportDiscard(n.session, fsm.MessageRefused, "a commit failed, so its messages may not appear")
	}
	if n.Context().Err() != nil {
		return // the connection is closing
	}
	e := broker.AsError(err)
	n.reply(t, head, native.Code(e.Code), e.Message)
}

func ranges(list []native.Range) []broker.Range {
	out := make([]broker.Range, len(list))
	for i, r := range list {
		out[i] = broker.Range(r)
	}
	return out
}

// respond executes a request from the channel's request queue and sends the response. g is the
// request's guard, or nil.
func (n *connection) respond(c *channel, head native.Head, f native.Frame, g *native.Guard) {
	execute := func(ctx context.Context) (native.Frame, error) { return n.execute(ctx, c, head, f) }
	respond := func() {
		var response native.Frame
		var err error
		if g == nil {
			response, err = execute(n.Context())
		} else {
			response, err = guard.Execute(n.Context(), n.session, n.server.broker.FeatureLevel(), g, f, execute)
		}
		n.sendResult(f.FrameType(), head, response, err)
	}
	if isAccessRequest(f) { // it may revoke the session's own access, which then ends after the response
		n.session.Answering(respond)
		return
	}
	respond()
}

func (n *connection) sendResult(t native.Type, head native.Head, response native.Frame, err error) {
	switch {
	case err != nil:
		n.fail(t, head, err)
	case response == alreadySent:
	case response != nil:
		n.send(response)
	default:
		n.ok(t, head)
	}
}

// alreadySent is a sentinel that execute returns if it has sent the response itself, because the
// response had to precede other frames.
var alreadySent native.Frame = &native.Heartbeat{}

// execute performs a request and returns its response, or nil for a plain success response.
func (n *connection) execute(ctx context.Context, c *channel, head native.Head, f native.Frame) (native.Frame, error) {
	s := n.session
	reply := native.Reply{Head: head, Of: f.FrameType()}
	switch f := f.(type) {
	case *native.SeenChannelClose:
		if f.Listed {
			c.ListSeen(ranges(f.Seen))
		}
		c.Close()
		return nil, s.Settled(ctx)
	case *native.ExchangeDeclare:
		if f.Passive {
			return nil, s.ExchangeExists(ctx, f.Name)
		}
		return nil, s.DeclareExchange(ctx, broker.Exchange{Name: f.Name, Kind: f.Kind, Durable: f.Durable, AutoDelete: f.AutoDelete, Internal: f.Internal, Arguments: f.Arguments})
	case *native.ExchangeDelete:
		return nil, s.DeleteExchange(ctx, f.Name, f.IfUnused)
	case *native.QueueDeclare:
		state, err := broker.QueueState{}, error(nil)
		if f.Passive {
			state, err = s.QueueExists(ctx, f.Name)
		} else {
			state, err = s.DeclareQueue(ctx, broker.Queue{Name: f.Name, Durable: f.Durable, Exclusive: f.Exclusive, AutoDelete: f.AutoDelete, Arguments: f.Arguments})
		}
		return &native.QueueDeclareOK{Reply: reply, Name: state.Name, Messages: state.Ready, Consumers: state.Consumers}, err
	case *native.QueueDelete:
		count, err := s.DeleteQueueIf(ctx, f.Name, broker.DeleteConditions{Unused: f.IfUnused, Empty: f.IfEmpty})
		return &native.QueueDeleteOK{Reply: reply, Messages: count}, err
	case *native.Bind:
		return nil, s.Bind(ctx, binding(f.Binding))
	case *native.Unbind:
		return nil, s.Unbind(ctx, binding(f.Binding))
	case *native.Purge:
		count, err := s.Purge(ctx, f.Name)
		return &native.PurgeOK{Reply: reply, Messages: count}, err
	case *native.ConsumerQos:
		if f.ConsumerTag != "" {
			return nil, c.SetPrefetch(f.ConsumerTag, f.PrefetchCount)
		}
		c.Qos(f.PrefetchCount, f.PerChannel)
		return nil, nil
	case *native.ReleasingCancel:
		if f.Release {
			return nil, c.CancelAndRelease(ctx, f.ConsumerTag)
		}
		return nil, c.Cancel(ctx, f.ConsumerTag)
	case *native.VhostPut:
		return nil, s.PutVhost(ctx, f.Name)
	case *native.VhostDelete:
		return alreadySent, s.DeleteVhost(ctx, f.Name, func() { n.ok(f.FrameType(), head) })
	case *native.PolicyPut:
		_, err := s.PutPolicy(ctx, fsm.PutPolicy{Operator: f.Operator, Name: f.Name, Pattern: f.Pattern, ApplyTo: f.ApplyTo, Priority: f.Priority, Definition: f.Definition})
		return nil, err
	case *native.PolicyDelete:
		return nil, s.DeletePolicy(ctx, f.Operator, f.Name)
	case *native.LimitPut:
		return nil, s.PutLimit(ctx, fsm.PutLimit{User: f.User, Name: f.Name, Value: f.Value})
	case *native.Tx:
		return n.commit(ctx, c, f, reply)
	case *native.List:
		return n.list(ctx, f, reply)
	case *native.ClusterStatusRequest:
		status, err := n.status(ctx)
		return &native.ClusterStatusOK{Reply: reply, ClusterStatus: status}, err
	case *native.Consume:
		consumer := broker.Consumer{Queue: f.Queue, Tag: f.ConsumerTag, AutoAck: f.AutoAck, Exclusive: f.Exclusive, Arguments: f.Arguments}
		if err := consumer.ReadArguments(s.Vhost.Name); err != nil {
			return nil, err
		}
		return alreadySent, c.StartConsumer(ctx, consumer, func(start broker.ConsumerStart) {
			ok := native.StreamConsumeOK{ConsumeOK: native.ConsumeOK{Reply: reply, ConsumerTag: start.Tag},
				Stream: start.Stream, Offset: start.Offset}
			n.send(&native.SoleConsumeOK{StreamConsumeOK: ok, Sole: start.Sole})
		})
	case *native.Get:
		return n.get(ctx, c, f, reply)
	case *native.Peek:
		return n.peek(ctx, f, reply)
	case *native.Move:
		return n.move(ctx, f, reply)
	case *native.Observe:
		return n.observe(ctx, f, reply)
	}
	return nil, executeAccessRequest(ctx, s, f)
}
