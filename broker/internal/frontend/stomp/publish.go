package stomp

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/stomp/frame"
	"github.com/warrenmq/warren/fsm"
)

// tokenFlags are the bits of a publish's token besides the number of its answer.
const tokenFlags = frontend.Unconfirmed | frontend.Returned

// publish handles SEND.
func (n *connection) publish(f *frame.Frame) error {
	d, err := n.destinationOf(f)
	if err != nil {
		n.session.ReportDiscard(fsm.MessageRefused, "a message has no valid destination")
		return cmp.Or(n.checkSize(f.Length), err)
	}
	refused := func(err error) error {
		n.session.ReportDiscard(fsm.MessageRefused, err.Error(), d.exchange, d.key)
		return err
	}
	t, err := n.findTransaction(f)
	if err = cmp.Or(n.checkSize(f.Length), err); err != nil {
		return refused(err)
	}
	var q broker.Queue
	if d.prefix == toQueue && n.needsDeclaration(d.key) && !broker.IsReply("", d.key) {
		o := options{Frame: f}
		if q = o.queue(d); o.err != nil {
			return refused(o.err)
		}
	}
	m := frontend.Message{Publication: broker.Publication{Exchange: d.exchange, RoutingKey: d.key}}
	if err = n.prepare(&m.Publication, f); err != nil {
		return refused(err)
	}
	if err = n.channel.Check(&m.Publication); hasCode(err, fsm.PreconditionFailed) {
		return refuse("Invalid header", "%s", broker.AsError(err).Message)
	} else if err != nil {
		return err
	}
	if err = n.readBody(&m.Publication, f.Length); err != nil {
		return refused(err)
	}
	a := answer{receipt: receiptOf(f), cancellation: convert.IsCancellation(m.Properties)}
	if q.Name != "" {
		declare, receipt := n.declaration(q), a.receipt
		n.channel.Do(len(q.Arguments), func() error { return attribute(declare(n.channel.Context()), receipt) })
	}
	if (d.prefix == toQueue || d.prefix == toExisting && (t != nil || a.receipt.Name != "")) && !a.cancellation {
		a.queue = d.key
	}
	if t != nil {
		required := a.receipt.Name != "" || d.prefix != toQueue || n.isPermanent(d.key)
		if err = t.add(&m, a.queue, required); err == nil {
			n.confirm(f)
		}
		return err
	}
	m.Token = n.tokenFor(a)
	return n.channel.Publish(&m)
}

// prepare sets a message's properties, unless the message must be refused.
func (n *connection) prepare(p *broker.Publication, f *frame.Frame) (err error) {
	if id, found := f.Lookup("message-id"); found {
		return invalidHeader("message-id", id, `omitted from a SEND; use "amqp-message-id"`)
	}
	replyTo := f.Get("reply-to")
	if strings.HasPrefix(replyTo, toTemporary) {
		if replyTo, err = n.replyQueue(replyTo); err != nil {
			return err
		}
	}
	p.Properties, err = encodeProperties(f, replyTo)
	return err
}

// tokenFor adds the answer of a publish. One without a receipt needs it too, so that no later receipt
// is sent if its message is abandoned.
func (n *connection) tokenFor(a answer) uint64 {
	token := n.answers.add(a)
	if a.queue != "" {
		token |= frontend.Returned
	}
	if a.receipt.Name == "" {
		token |= frontend.Unconfirmed
	} else if !n.confirms {
		n.confirms = true
		n.channel.EnableConfirms()
	}
	return token
}

// Confirm implements frontend.ChannelHandler.
func (n *connection) Confirm(token uint64, _ fsm.Code, routed bool) {
	var r *refusal
	if !routed && token&frontend.Returned != 0 {
		queue := n.answers.get(token &^ tokenFlags).queue
		n.markMissing(queue)
		if token&frontend.Unconfirmed == 0 || n.isPermanent(queue) {
			r = missingQueue(queue)
		}
	} else if token&frontend.Unconfirmed == 0 {
		n.channel.CountConfirms(1, 0)
		if routed {
			n.answers.markCancelled(token &^ tokenFlags)
		}
	}
	n.answers.resolve(token&^tokenFlags, r)
}

// Refused implements frontend.Explainer. Without a receipt, the message is only counted.
func (n *connection) Refused(token uint64, reason string) {
	n.channel.CountConfirms(0, 1)
	if token&frontend.Unconfirmed != 0 {
		n.answers.resolve(token&^tokenFlags, nil)
		return
	}
	if queue, ok := frontend.FullQueue(reason); ok {
		reason = fmt.Sprintf("the queue %q is full", queue)
	}
	r := fatal("queue_full", "The message was refused: %s. Send it again later; other queues may then have it twice.", reason)
	r.about = n.answers.get(token &^ tokenFlags).receipt
	n.channel.Abort(r)
}
