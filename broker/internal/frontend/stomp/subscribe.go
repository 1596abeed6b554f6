package stomp

import (
	"cmp"
	"context"
	"math"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/stomp/frame"
	"github.com/warrenmq/warren/fsm"
)

// A consumer's tag is its subscription's ID or, without one, its destination, after these prefixes.
const (
	idTagPrefix          = "T_"
	destinationTagPrefix = "Q_"
)

type ackMode uint8

const (
	ackAuto ackMode = iota
	ackCumulative
	ackIndividual
)

var ackModes = map[string]ackMode{"": ackAuto, "auto": ackAuto, "client": ackCumulative, "client-individual": ackIndividual}

// subscription is a consumer. Only unsettled changes after its start.
type subscription struct {
	tag, queue string
	mode       ackMode
	topic      string   // the key of a /topic/ destination, or ""
	unsettled  []uint64 // a heap of delivery tags; see cumulativeDeliveries
}

// consumerTag returns the tag of the subscription that a frame names.
func (o *options) consumerTag() (string, error) {
	switch id, found := o.Lookup("id"); {
	case len(id) > fsm.MaxNameBytes || strings.HasPrefix(id, toTemporary):
		return "", invalidHeader("id", id, "at most 255 bytes long, and not start with "+toTemporary)
	case found:
		return idTagPrefix + id, nil
	case o.durable(false):
		return "", refuse("Missing Header", `A durable subscription needs the header "id".`)
	case !o.Has("destination"):
		return "", refuse("Missing destination or id", `%s needs the header "id" or "destination".`, o.Command)
	}
	return destinationTagPrefix + o.Get("destination"), nil
}

// subscribeRequest is a checked SUBSCRIBE.
type subscribeRequest struct {
	subscription *subscription
	destination  destination
	queue        broker.Queue
	consumer     broker.Consumer
	prefetch     uint32
}

func parseSubscribe(f *frame.Frame, d destination) (*subscribeRequest, error) {
	o := options{Frame: f}
	tag, err := o.consumerTag()
	mode, known := ackModes[strings.ToLower(o.text("ack"))]
	prefetch := o.integer("prefetch-count")
	switch {
	case err != nil:
		return nil, err
	case d.prefix == toReply:
		return nil, refuse("Invalid destination", "The destination %q is only for SEND. Subscribe to /amq/queue/NAME.", d.text)
	case o.text("selector") != "":
		o.invalid("selector", "omitted, because Warren has no selectors; filter by topic instead")
	case !known:
		o.invalid("ack", "auto, client or client-individual")
	case prefetch < 0:
		o.invalid("prefetch-count", "0 for no limit, or more")
	}
	r := &subscribeRequest{destination: d, queue: broker.Queue{Name: d.key}, prefetch: uint32(min(prefetch, math.MaxUint16))}
	if d.prefix != toExisting {
		r.queue = o.queue(d)
	}
	if r.queue.Name == broker.ReplyQueue && mode != ackAuto {
		o.invalid("ack", "auto for direct replies")
	}
	r.subscription = &subscription{tag: tag, queue: r.queue.Name, mode: mode}
	if d.prefix == toTopic {
		r.subscription.topic = d.key
	}
	r.consumer = broker.Consumer{Queue: r.queue.Name, Tag: tag, AutoAck: mode == ackAuto, Priority: o.integer("x-priority"),
		Arguments: o.consumerArguments()}
	if d.exchange != "" && f.Get("x-queue-name") == "" { // a named queue may also have other users' bindings
		frontend.MarkSubscription(&r.consumer)
	}
	return r, o.err
}

// subscribe handles SUBSCRIBE. Its receipt precedes the subscription's first message.
func (n *connection) subscribe(f *frame.Frame) error {
	d, err := n.destinationOf(f)
	if err != nil {
		return err
	}
	r, err := parseSubscribe(f, d)
	if err != nil {
		return err
	}
	var declare func(context.Context) error
	if d.prefix == toQueue {
		declare = n.declaration(r.queue)
	}
	n.do(f, func(ctx context.Context, done func()) error {
		defer n.server.TakeTurn(ctx, n.turnGroup)()
		switch {
		case n.find(r.consumer.Tag) != nil:
			return fatal("Duplicated subscription identifier",
				`The subscription %q already exists. Give each one its own "id".`, r.consumer.Tag[len(idTagPrefix):])
		case d.exchange != "":
			return n.consumeExchange(ctx, r, done)
		case declare != nil:
			if err := declare(ctx); err != nil {
				return err
			}
		}
		return n.consume(ctx, r, done)
	})
	if r.queue.Name == broker.ReplyQueue { // the next SEND may need its address
		n.channel.AwaitIdle()
	}
	return nil
}

// consumeExchange declares, binds and consumes a queue. After a refusal, it deletes only a new one.
func (n *connection) consumeExchange(ctx context.Context, r *subscribeRequest, done func()) (err error) {
	if !r.queue.Exclusive { // which would end with the connection
		_, err = n.channel.QueueExists(ctx, r.queue.Name)
	}
	isNew := hasCode(err, fsm.NotFound)
	if err = n.declare(ctx, r.queue, false); err != nil {
		return err
	}
	binding := broker.Binding{Kind: fsm.ToQueue, Destination: r.queue.Name, Source: r.destination.exchange, Key: r.destination.key}
	if err = n.channel.Bind(ctx, binding); err == nil {
		err = n.consume(ctx, r, done)
	}
	if err != nil && isNew {
		_, _ = n.channel.DeleteQueue(ctx, r.queue.Name, true, true) // fails if another client uses it by now
	}
	return err
}

func (n *connection) consume(ctx context.Context, r *subscribeRequest, done func()) error {
	started := func(string) {
		n.register(r.subscription)
		done()
	}
	if r.queue.Name == broker.ReplyQueue {
		_, err := n.channel.ConsumeReplies(r.consumer.Tag, started)
		return err
	}
	if r.prefetch != n.prefetch {
		n.prefetch = r.prefetch
		n.channel.Qos(r.prefetch, false)
	}
	return n.channel.Consume(ctx, r.consumer, started)
}

// unsubscribe handles UNSUBSCRIBE. An unknown subscription is an error only if its queue is to be
// deleted, because Spring's relay also forwards the frames for those that the application serves.
func (n *connection) unsubscribe(f *frame.Frame) error {
	o := options{Frame: f}
	deletes, name := o.durable(false), strings.Clone(f.Get("x-queue-name"))
	tag, err := o.consumerTag()
	if err = cmp.Or(err, o.err); err != nil {
		return err
	}
	n.do(f, func(ctx context.Context, _ func()) error {
		s := n.find(tag)
		if s == nil && deletes {
			return refuse("No subscription found", "This connection has no subscription %q, so no queue was deleted. "+
				"Subscribe first.", tag[len(idTagPrefix):])
		}
		if s == nil {
			return nil
		}
		err := n.channel.Cancel(ctx, tag)
		n.unregister(tag)
		switch {
		case err != nil || !deletes || s.topic == "":
		case s.queue == cmp.Or(name, durableName(s.topic, tag[len(idTagPrefix):])):
			_, err = n.channel.DeleteQueue(ctx, s.queue, false, false)
		case name != "":
			err = invalidHeader("x-queue-name", name, "the name of the subscription's queue; no queue was deleted")
		}
		return err
	})
	return nil
}

// Cancelled implements frontend.Handler.
func (n *connection) Cancelled(c broker.Cancellation) {
	s := n.unregister(c.ConsumerTag)
	if s == nil {
		return
	}
	var r *refusal
	switch c.Cause {
	case broker.AckTimeout:
		r = fatal("precondition_failed", "A message from the queue %q was not acknowledged within %v (--consumer-timeout).",
			s.queue, c.Timeout)
	case broker.ReadRevoked:
		r = fatal("access_refused", "The user may no longer read the queue %q or its topic.", s.queue)
	default:
		n.markMissing(s.queue)
		r = refuse("Server cancelled subscription", "The queue %q was deleted. Subscribe again.", s.queue)
	}
	r.about = frame.Header{Name: "subscription", Value: s.tag[len(idTagPrefix):]}
	if r.closes {
		n.channel.Interrupt(r)
	} else {
		n.sendError(r)
	}
}

// find returns the subscription with a consumer tag, or nil.
func (n *connection) find(tag string) *subscription {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.subscriptions[tag]
}

func (n *connection) register(s *subscription) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.subscriptions[s.tag] = s
	if isTemporary(s.tag) {
		n.temporary++
	}
}

// unregister removes and returns a subscription, which may be nil. Its deliveries can still be settled.
func (n *connection) unregister(tag string) *subscription {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := n.subscriptions[tag]
	delete(n.subscriptions, tag)
	if s != nil && isTemporary(tag) {
		n.temporary--
	}
	return s
}
