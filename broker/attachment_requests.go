package broker

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/largebody"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

// Request implements link.Leader.
func (k *memberLink) Request(lane uint64, r *link.Request) {
	switch {
	case r.Kind == link.Login && r.Login != nil:
		k.leadership.start(func() { k.login(lane, r) })
	case r.Kind == link.Open && r.Client != nil:
		k.open(lane, r)
	default:
		if a := k.begin(lane); a != nil {
			defer a.handling.Unlock()
			a.request(r)
		}
	}
}

// answer sends the answer to a request, with its error if there is one. It sends nothing once the
// leadership has ended, so that the holder asks the next leader. answer may be nil.
func (k *memberLink) answer(lane, op uint64, answer *link.Answer, err error) {
	if k.leadership.context.Err() != nil {
		return
	}
	if answer == nil {
		answer = new(link.Answer)
	}
	if answer.Op = op; err != nil {
		e := AsError(err)
		answer.Code, answer.Message = e.Code, e.Message
	}
	k.holder.Answer(lane, answer)
}

func (k *memberLink) login(lane uint64, r *link.Request) {
	l, answer := k.leadership, new(link.Answer)
	var id *auth.Identity
	var err error
	login := *r.Login
	answer.Name = auth.SelectMQTTVhost(l.machine, &login, r.Name, r.Certificate, r.DefaultVhost)
	answer.RabbitMQDefaults = l.machine.HasRabbitMQDefaults()
	if id, answer.LoginError = l.control.authenticate(l.links.context, login); id != nil {
		answer.Identity, err = id.MarshalBinary()
	}
	k.answer(lane, r.Op, answer, err)
}

// open opens a session. It answers before the session's record is written.
func (k *memberLink) open(lane uint64, r *link.Request) {
	a, id := k.newAttachment(lane), new(auth.Identity)
	a.handling.Lock()
	defer a.handling.Unlock()
	err := id.UnmarshalBinary(r.Identity)
	if err == nil {
		a.shareDecisions(id, nil)
		err = k.leadership.admit(a.newSession(r.Client), id, r.Name, clientSession)
	}
	if err != nil {
		k.answer(lane, r.Op, nil, err)
		return
	}
	s := a.session
	a.updateGate(false)
	a.record()
	if k.attach(a) {
		k.answer(lane, r.Op, &link.Answer{Session: s.ID, Vhost: s.Vhost, Connected: s.Connected}, nil)
	}
}

// newSession creates the attachment's session, which the caller passes to leadership.admit.
func (a *attachment) newSession(client *link.Client) *Session {
	l := a.link.leadership
	a.session = l.newSession(Client(*client), a, clientSession)
	a.session.attachment, a.session.Client.Node = a, a.link.member.nodeID
	return a.session
}

// request starts a request of an open session. The caller holds handling.
func (a *attachment) request(r *link.Request) {
	switch {
	case r.Kind == link.OpenChannel:
		ch, err := a.session.Channel(r.Channel)
		if err == nil {
			a.channels.Set(r.Channel, &attachedChannel{Channel: ch})
		}
		a.answer(r, nil, err)
	case r.Kind == link.CheckPublish && r.Publication != nil:
		answer, err := a.check(r.Publication)
		a.answer(r, answer, err)
	case r.Kind.ChangesTopology() && a.channels.Get(r.Channel).discards(r.Op):
		a.answer(r, &link.Answer{Code: link.Discarded}, nil)
	default:
		a.endCheck()
		ch := a.withOthers(a.channels.Get(r.Channel), r.Operations)
		// A child of a.context would leave a map in it. The attachment's release aborts the
		// request.
		ctx, cancel := context.WithCancel(a.session.leadership.links.context)
		a.mu.Lock()
		if a.requests == nil {
			a.requests = map[uint64]context.CancelFunc{}
		}
		a.requests[r.Op] = cancel
		a.mu.Unlock()
		a.session.leadership.start(func() {
			connio.GrowStack()
			defer a.abort(r.Op)
			a.run(ctx, ch, r)
		})
	}
}

func (a *attachment) answer(r *link.Request, answer *link.Answer, err error) {
	if !a.hasEnded() {
		a.link.answer(a.lane, r.Op, answer, err)
	}
}

// abort cancels a request, if it is running.
func (a *attachment) abort(op uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if cancel := a.requests[op]; cancel != nil {
		cancel()
		delete(a.requests, op)
	}
	if len(a.requests) == 0 {
		a.requests = nil
	}
}

// abortAll cancels the running requests. The caller holds handling.
func (a *attachment) abortAll() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, cancel := range a.requests {
		cancel()
	}
}

// run runs a request that may wait, and answers it. It repeats one that could not confirm the
// leadership, which precedes any effect.
func (a *attachment) run(ctx context.Context, ch *attachedChannel, r *link.Request) {
	if r.Kind.HasReceipt() {
		ctx = proposer.WithOperation(ctx, r.Op)
	}
	for {
		answer, err := a.runOnce(ctx, ch, r)
		if err == nil || AsError(err).Code != NoLeader {
			if answer != nil || err != nil {
				a.answer(r, answer, err)
			}
			return
		}
		select {
		case <-time.After(leadRetry):
		case <-ctx.Done():
			a.answer(r, nil, ctx.Err())
			return
		}
	}
}

// runOnce runs a request. It returns neither an answer nor an error if it has sent the answer itself.
func (a *attachment) runOnce(ctx context.Context, ch *attachedChannel, r *link.Request) (*link.Answer, error) {
	s, answer := a.session, new(link.Answer)
	var err error
	switch kind := r.Kind; {
	case kind == link.UpdateSecret:
		if err = s.UpdateSecret(ctx, r.Name); err == nil {
			answer.Identity, err = s.permit.Identity().MarshalBinary()
		}
	case kind == link.Admit && r.Publication != nil:
		source := largebody.FromClient
		if r.Count > 0 {
			source = largebody.Returnable
		}
		if err = s.permit.Upload(); err == nil {
			err = s.uploads.Admit(ctx, r.Publication.Upload, r.Publication.Total, source)
		}
	case kind == link.Admit:
		answer.Count, err = a.admit(ctx, int(r.Count), int(r.Spare))
	case kind == link.DeclareExchange && r.Exchange != nil:
		err = s.DeclareExchange(ctx, Exchange(*r.Exchange))
	case kind == link.ExchangeExists:
		err = s.ExchangeExists(ctx, r.Name)
	case kind == link.DeleteExchange:
		err = s.DeleteExchange(ctx, r.Name, r.IfUnused)
	case kind == link.DeclareQueue && r.Queue != nil:
		return queueAnswer(s.DeclareQueue(ctx, Queue(*r.Queue)))
	case kind == link.QueueExists:
		return queueAnswer(s.QueueExists(ctx, r.Name))
	case kind == link.DescribeQueue:
		return s.describeQueue(ctx, r.Name)
	case kind == link.FindBindings && r.Binding != nil:
		answer.Bindings, err = s.bindingArguments(ctx, Binding(*r.Binding))
	case kind == link.CountQueue:
		q, _ := s.machine.QueueByNumber(r.Number)
		return queueAnswer(s.queueState(q.Name, r.Number, r.Count), nil)
	case kind == link.DeleteQueue:
		if r.Number != 0 {
			ctx = dispatch.WithTarget(ctx, r.Number)
		}
		answer.Count, err = s.DeleteQueue(ctx, r.Name, r.IfUnused, r.IfEmpty)
	case kind == link.Purge:
		answer.Count, err = s.Purge(ctx, r.Name)
	case kind == link.Bind && r.Binding != nil:
		err = s.Bind(ctx, Binding(*r.Binding))
	case kind == link.Unbind && r.Binding != nil:
		err = s.Unbind(ctx, Binding(*r.Binding))
	case r.MQTT != nil && s.mqttID != "" && r.MQTT.Change != nil:
		answer.Parts, answer.Count, err = s.changeSubscriptions(ctx, *r.MQTT.Change)
	case r.MQTT != nil && s.mqttID != "":
		answer.MQTT, err = s.runMQTT(ctx, r.MQTT)
	case kind == link.QueryStreams && r.Query != nil:
		answer.Streams, err = s.queryStreams(ctx, r.Query)
	case kind == link.QueryPartitions && r.Query != nil:
		answer.SuperStream, err = s.queryPartitions(ctx, r.Name, r.Query)
	case kind == link.CheckCreation && r.Creation != nil:
		err = s.checkCreation(r.Creation)
	case kind == link.StoreOffsets:
		answer.Parts, err = s.storeOffsets(ctx, r.Offsets)
	case ch == nil:
		err = errorf(fsm.CommandInvalid, "CHANNEL_ERROR - channel %d is closed", r.Channel)
	case kind == link.Get:
		return a.get(ctx, ch.Channel, r)
	case kind == link.Consume && r.Consumer != nil:
		return nil, ch.consume(ctx, Consumer(*r.Consumer), r.Op, func(c *consumer) {
			a.answer(r, &link.Answer{Subscription: c.subscription()}, nil)
		})
	case kind == link.ConsumeReplies:
		if err = s.submissions.WaitVisible(ctx); err == nil { // so that the next leader waits for the holder
			answer.Address, err = ch.ConsumeReplies(r.Name, func(tag string) { answer.Name = tag })
		}
	case kind == link.Cancel:
		err = ch.Cancel(ctx, r.Name)
	case kind == link.Annotate && r.Annotation != nil:
		err = s.annotate(ctx, fsm.Annotate(*r.Annotation))
	case kind == link.Commit:
		answer.Parts, err = commitOperations(ctx, ch, r.Operations)
	default:
		err = errorf(fsm.NotImplemented, "NOT_IMPLEMENTED - the leader does not know request %d", kind)
	}
	return answer, err
}

func queueAnswer(q QueueState, err error) (*link.Answer, error) {
	return &link.Answer{Name: q.Name, Count: q.Ready, Consumers: q.Consumers}, err
}

// get answers with a delivery if there is a message.
func (a *attachment) get(ctx context.Context, ch *Channel, r *link.Request) (*link.Answer, error) {
	found, err := ch.Get(ctx, r.Name, r.AutoAck, func(d *Delivery, ready uint64) {
		delivery := linkDelivery(d)
		delivery.Op, delivery.Ready = r.Op, ready
		a.send(delivery)
	})
	if found {
		return nil, nil
	}
	return new(link.Answer), err
}

// subscription describes a consumer that has just joined its queue. The caller holds the
// dispatcher's lock, which orders the stamps of a queue.
func (c *consumer) subscription() *link.Subscription {
	q := c.Dispatcher.Queue()
	return &link.Subscription{ID: c.id, Number: q.Number, Prefetch: c.Prefetch, Stream: streamState(c.Reader),
		Stamp: c.channel.session.leadership.links.nextStamp(),
		Consumer: link.Consumer{Queue: q.Name, Tag: c.tag, AutoAck: c.AutoAck, Exclusive: c.Exclusive,
			Priority: c.Priority, Timeout: c.timeout, Arguments: c.arguments}}
}

func (ls *links) nextStamp() link.Stamp {
	return link.Stamp{Fence: ls.fence, Number: ls.lastStamp.Add(1)}
}
