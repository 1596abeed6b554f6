package mqtt

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

const (
	maxFilters  = 4096 // of one command
	filterBytes = 64   // memory of a queued filter besides its text
)

// filterRequest is one filter of a SUBSCRIBE or UNSUBSCRIBE, and its outcome.
type filterRequest struct {
	mqtt.Filter
	id     uint32
	reason mqtt.Reason
	text   string // why it was refused

	sendRetained bool
}

// filterPacket is a SUBSCRIBE or UNSUBSCRIBE.
type filterPacket struct {
	id      uint16
	filters []filterRequest
}

// filterBatch holds consecutive packets of one type, which share their commands.
type filterBatch struct {
	kind    mqtt.Type
	packets []filterPacket // that wait for the worker; guarded by connection.mu
	ahead   int            // packets that were answered before their turn; the worker owns it
}

// changeSubscriptions handles SUBSCRIBE and UNSUBSCRIBE.
func (n *connection) changeSubscriptions(p *mqtt.Packet) {
	id, _ := p.Properties.Uint(mqtt.SubscriptionID)
	packet, bytes := filterPacket{p.ID, make([]filterRequest, len(p.Filters))}, 0
	for i, f := range p.Filters {
		if topic.IsShared(f.Text) {
			f.QoS = min(f.QoS, 1)
		} else if n.bridge {
			f.NoLocal = true
		}
		f.RetainAsPublished = f.RetainAsPublished || n.bridge
		packet.filters[i], bytes = filterRequest{Filter: f, id: id}, bytes+filterBytes+len(f.Text)
	}
	if n.batch == nil || n.batch.kind != p.Type {
		n.batch = &filterBatch{kind: p.Type}
	}
	b := n.batch
	n.update(func() { b.packets = append(b.packets, packet) })
	n.channel.Do(bytes, func() error { return n.runBatch(b) })
}

// runBatch answers the packets that have arrived. Deliveries wait meanwhile, so that each is matched
// with the subscription that has queued it. Like the functions below, it runs on the only goroutine
// that changes subscriptions, and so reads them without the lock.
func (n *connection) runBatch(b *filterBatch) error {
	if b.ahead > 0 {
		b.ahead--
		return nil
	}
	var packets []filterPacket
	n.update(func() { packets, b.packets = b.packets, nil })
	b.ahead = len(packets) - 1
	var requests []*filterRequest
	for _, p := range packets {
		for i := range p.filters {
			requests = append(requests, &p.filters[i])
		}
	}
	change, answer := n.subscribe, mqtt.Suback
	if b.kind == mqtt.Unsubscribe {
		change, answer = n.unsubscribe, mqtt.Unsuback
	}
	n.pause(true)
	if err := n.upgrade(); err != nil {
		return err
	}
	if err := change(requests); err != nil {
		return err
	}
	n.schedulePostponed()
	for _, p := range packets {
		ack, text := mqtt.Packet{Type: answer, ID: p.id}, ""
		for _, r := range p.filters {
			if ack.Reasons = append(ack.Reasons, r.reason); r.text != "" {
				text = r.text
			}
		}
		n.explain(ack, text)
	}
	for _, r := range requests {
		if answer == mqtt.Suback && r.reason < mqtt.UnspecifiedError {
			n.subscribeToStatus(r.subscription(), r.sendRetained)
		}
	}
	n.pause(false)
	return nil
}

func (r *filterRequest) subscription() fsm.MQTTSubscription {
	return fsm.MQTTSubscription{Filter: r.Text, QoS: r.QoS, ID: r.id, NoLocal: r.NoLocal, RetainAsPublished: r.RetainAsPublished}
}

// refuse records why a subscription has failed.
func (n *connection) refuse(r *filterRequest, e *mqtt.Error) {
	n.warn("refused MQTT subscription", e)
	r.reason, r.text = e.Reason, e.Text
}

// admit returns the requests that the leader must decide, and refuses the others.
func (n *connection) admit(requests []*filterRequest) (admitted []*filterRequest) {
	s, limit, added := &n.out.subscriptions, n.server.config.MaxSubscriptions, map[string]bool{}
	for _, r := range requests {
		var refusal *mqtt.Error
		switch existed := added[r.Text] || s.has(r.Text); {
		case !topic.ValidFilter(r.Text):
			refusal = mqtt.Errorf(mqtt.InvalidFilter, "filter %.64q is invalid or longer than %d bytes", r.Text, topic.MaxBytes)
		case hasLineBreak(topic.Queue("", r.Text)):
			refusal = mqtt.Errorf(mqtt.InvalidFilter, "the group of a shared subscription may not have a line break")
		case existed:
			r.sendRetained = r.RetainHandling == 0
		case len(s.current)+len(added) >= limit:
			refusal = mqtt.Errorf(mqtt.QuotaExceeded, "a session has at most %d subscriptions (--mqtt-max-subscriptions)", limit)
		default:
			r.sendRetained, added[r.Text] = r.RetainHandling < 2, true
		}
		if refusal == nil {
			admitted = append(admitted, r)
		} else {
			n.refuse(r, refusal)
		}
	}
	return admitted
}

func (n *connection) subscribe(requests []*filterRequest) error {
	requests = n.admit(requests)
	incomplete, err := n.grant(requests)
	if err != nil {
		return err
	}
	var again []*filterRequest
	for _, r := range requests {
		if incomplete[r.Text] { // also its other requests, because the last one sets the options
			again = append(again, &filterRequest{Filter: r.Filter, id: r.id})
		}
	}
	if _, err = n.grant(again); err != nil {
		return err
	}
	for _, r := range requests {
		if incomplete[r.Text] {
			r.reason, r.text, again = again[0].reason, again[0].text, again[1:]
		}
	}
	return nil
}

// grant adds subscriptions and starts their consumers. It returns the filters that must be repeated
// without their retained messages. Only a missing permission is reported in the SUBACK. Any other
// refusal may pass, and closes the connection, because clients subscribe again only after that.
func (n *connection) grant(requests []*filterRequest) (incomplete map[string]bool, _ error) {
	incomplete = map[string]bool{}
	for size := maxFilters; len(requests) > 0; {
		size = min(size, len(requests))
		outcomes, err := n.commit(requests[:size], false)
		if exceedsQuota(err) && size > 1 {
			size /= 2 // the leader may have memory for fewer
			continue
		} else if err != nil {
			outcomes = []error{err}
		}
		var unserved []*filterRequest
		var failure error
		for i, err := range outcomes {
			r := requests[i]
			if r.reason = mqtt.Reason(r.QoS); err == nil {
				if err = n.consume(r.Text); err != nil {
					unserved = append(unserved, &filterRequest{Filter: r.Filter})
				}
			}
			switch e := errorOf(err); {
			case err == nil && r.sendRetained:
				delete(n.postponed.filters, r.Text)
			case err == nil:
			case r.lacksCapacity(err):
				n.postpone(r.Text, err)
				incomplete[r.Text] = true
			case e != nil && e.Reason == mqtt.NotAuthorized:
				n.refuse(r, e)
			case exceedsQuota(err):
				failure = cmp.Or(failure, err)
			default:
				return nil, err
			}
		}
		if err := cmp.Or(n.unsubscribe(unserved), failure); err != nil {
			return nil, err
		}
		requests, size = requests[len(outcomes):], min(2*len(outcomes), maxFilters)
	}
	return incomplete, nil
}

func (n *connection) unsubscribe(requests []*filterRequest) (err error) {
	seen := map[string]bool{}
	requests = slices.DeleteFunc(slices.Clone(requests), func(r *filterRequest) bool {
		if seen[r.Text] || !n.out.subscriptions.has(r.Text) {
			r.reason = mqtt.NoSubscriptionExisted
		}
		seen[r.Text] = true
		return r.reason != mqtt.Success
	})
	for i := 0; i < len(requests) && err == nil; i++ {
		err = n.cancelShared(requests[i].Text)
	}
	for len(requests) > 0 && err == nil {
		var outcomes []error
		outcomes, err = n.commit(requests[:min(len(requests), maxFilters)], true)
		requests = requests[len(outcomes):]
	}
	if err != nil { // the subscriptions may still exist, so their messages must not be dropped
		return mqtt.Errorf(mqtt.UnspecifiedError, "cannot unsubscribe: %v", err)
	}
	return nil
}

// commit applies one or more of the first requests to the session and its mirror, and returns their
// outcomes.
func (n *connection) commit(requests []*filterRequest, unsubscribe bool) (outcomes []error, err error) {
	c := fsm.ChangeSubscriptions{Unsubscribe: unsubscribe, QoS0Bytes: n.server.config.MaxQoS0Bytes}
	for _, r := range requests {
		c.Filters = append(c.Filters, fsm.MQTTFilter{Subscription: n.stored(r), SendRetained: r.sendRetained})
	}
	defer n.takeTurn()()
	parts, formerKept, err := n.channel.ChangeSubscriptions(n.Context(), c, n.upgraded)
	if err != nil {
		return nil, err
	}
	var added []fsm.MQTTSubscription
	var removed []string
	outcomes = make([]error, len(parts))
	for i, part := range parts {
		if part.Code != fsm.OK {
			outcomes[i] = &broker.Error{Code: part.Code, Message: part.Message}
		} else if unsubscribe {
			removed = append(removed, requests[i].Text)
		} else {
			added = append(added, c.Filters[i].Subscription)
		}
	}
	next, replaced := n.out.subscriptions.current.With(added)
	next, ended := next.Without(removed)
	former := n.out.subscriptions.former
	if !formerKept {
		former = nil
	}
	if n.upgraded {
		former = former.WithFormer(append(ended, replaced...), next)
	}
	n.update(func() {
		n.out.subscriptions = subscriptions{next, former}
		if unsubscribe && n.expiry > 0 {
			n.out.expectDisconnect()
		}
	})
	return outcomes, nil
}

// consumerSet holds the tags of a connection's consumers. Most connections need no map for that.
type consumerSet struct {
	own, ownQoS0 bool
	shared       map[string]bool
}

var sessionQoS0Tag = frontend.QoS0Tag(sessionTag)

func (s *consumerSet) has(tag string) bool {
	return tag == sessionTag && s.own || tag == sessionQoS0Tag && s.ownQoS0 || s.shared[tag]
}

func (s *consumerSet) add(tag string) {
	switch {
	case tag == sessionTag:
		s.own = true
	case tag == sessionQoS0Tag:
		s.ownQoS0 = true
	case s.shared == nil:
		s.shared = map[string]bool{tag: true}
	default:
		s.shared[tag] = true
	}
}

// consume starts the consumers for a filter that it lacks.
func (n *connection) consume(filter string) error {
	tag := sessionTag
	if topic.IsShared(filter) {
		tag = filter
	}
	for i, tag := range [...]string{tag, frontend.QoS0Tag(tag)} {
		if n.consumers.has(tag) || i > 0 && !n.upgraded {
			continue
		}
		c := broker.Consumer{Queue: topic.Queue(n.client, filter), Tag: tag, AutoAck: i > 0}
		if err := n.channel.Consume(n.Context(), c, func(string) {}); err != nil {
			return err
		}
		n.consumers.add(tag)
	}
	return nil
}

// cancelShared ends the consumers of a filter if it is shared.
func (n *connection) cancelShared(filter string) (err error) {
	for _, tag := range [...]string{filter, frontend.QoS0Tag(filter)} {
		if topic.IsShared(filter) && n.consumers.has(tag) && err == nil {
			err = n.channel.Cancel(n.Context(), tag)
			delete(n.consumers.shared, tag)
		}
	}
	return err
}
