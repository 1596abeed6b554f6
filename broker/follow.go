package broker

import (
	"context"
	"io"
	"log/slog"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/permit"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/follow"
	"github.com/warrenmq/warren/broker/internal/leader/unacked"
	"github.com/warrenmq/warren/fsm"
)

// This file reports to package follow what happens to messages outside the log. The state machine
// reports all other steps.

// Span describes the routing, waiting or delivery of a message. See Config.ExportSpan.
type Span follow.Span

// FollowQuery selects the messages of Inspection.Follow. The zero value selects all.
type FollowQuery follow.Query

// Follow writes the steps of the matching messages to w as JSON lines, until ctx, the leadership or
// the viewer's permission ends. It needs the monitoring tag, omits what the viewer may not read, and
// is audited. It fails if the trace cannot start or w fails.
func (i *Inspection) Follow(ctx context.Context, client Client, v fsm.VhostInfo, q FollowQuery, w io.Writer) error {
	l, id := i.leadership, i.identity
	if id == nil {
		return errorf(fsm.AccessRefused, "ACCESS_REFUSED - the request has no login")
	}
	viewer := &follow.Viewer{Checker: permit.New(&l.permits, permit.Client{Actor: actorOf(id, client), Vhost: v}),
		Login: id, Version: l.control.changes.Load, Resolve: l.control.verifiedPrincipal, Available: func() error {
			if l.restoring.Load() {
				return errorf(Overloaded, "OVERLOADED - %s", restoringText)
			}
			return nil
		}}
	t, err := l.tracing.Open(viewer, follow.Query(q))
	if auth.IsAudited(id) {
		l.control.audit.Action("messages.trace", viewer.Actor, err, slog.String("vhost", v.Name),
			slog.String("exchange", q.Exchange), slog.String("queue", q.Queue), slog.Int("body", q.Body))
	}
	if err != nil {
		return err
	}
	return t.Run(ctx, w)
}

// ReportDiscard tells traces of a message that a front end does not pass to the session. address has its
// exchange and its routing key, as far as they are known. Without an address, the report is a gap for
// any number of messages, and reason must not quote them, because no read permission applies.
func ReportDiscard(s *Session, event fsm.MessageEvent, reason string, address ...string) {
	if t := s.leadership.tracing; t.Active() {
		d := link.NewDiscard(event, reason, address)
		t.Discarded(s.traced, d.Event, d.Reason, d.Address)
	}
}

// traceLostNode reports one gap in each vhost in which a node had connections.
func traceLostNode(node string, attachments []*attachment) {
	reported := map[uint64]bool{}
	for _, a := range attachments {
		if s := a.session; !reported[s.Vhost.Number] {
			reported[s.Vhost.Number] = true
			s.leadership.tracing.Discarded(follow.NewClient(s.Vhost, "", "", "", ""), fsm.MessageDropped,
				"the leader lost node '"+node+"', and the messages that it had not passed on", nil)
		}
	}
}

func tracedPlace(d *dispatch.Dispatcher) fsm.MessagePlace {
	q := d.Queue()
	return fsm.MessagePlace{Queue: q.Number, Name: q.Name, Stream: d.IsStream(), Exclusive: q.Exclusive}
}

// traceRequeue precedes a requeue that the client has not asked for.
func (ch *Channel) traceRequeue(g *unacked.Group, reason string) {
	if t := ch.session.leadership.tracing; t.Active() {
		t.Explain(ch.session.traced, g.Dispatcher.Queue().Number, dispatch.ToRuns(g.Sequences()), reason)
	}
}

// traceCheck reports a message that its holder will refuse because of the answer to link.CheckPublish.
func (a *attachment) traceCheck(m *link.Publication, t link.Target, err error) {
	refused := func(reason string) {
		a.session.leadership.tracing.Refused(a.session.traced, m.Exchange, m.RoutingKey, m.Properties, reason)
	}
	switch {
	case len(m.Properties) == 0: // the holder asks about an address, not about a message
	case err != nil:
		refused(err.Error())
	case !t.Found:
		refused("the exchange does not exist")
	case t.Internal:
		refused("the exchange is internal")
	}
}

// traceReply reports the result of a direct reply. requester is nil if there is none.
func traceReply(sender *Session, requester *Channel, p *Publication, r fsm.Result) {
	var receiver *follow.Client
	if r.Routed > 0 {
		receiver = requester.session.traced
	} else if requester != nil && p.Upload != 0 {
		r.Message = "the responder had too many incomplete messages"
	}
	sender.leadership.tracing.Replied(sender.traced, receiver, ReplyQueue,
		&fsm.Message{RoutingKey: p.RoutingKey, Properties: p.Properties, Body: p.Body}, r.Message)
}

// tracedReplySender reports a forwarded reply once the requester's holder has answered.
type tracedReplySender struct {
	sender    *attachment
	requester *Channel
	reply     Publication
}

func (t *tracedReplySender) answerReply(op uint64, o link.Outcome) {
	if s := t.sender.session; s.leadership.context.Err() == nil { // otherwise the reply is sent again
		traceReply(s, t.requester, &t.reply, fsm.Result{Routed: o.Routed, Message: o.Message})
	}
	t.sender.answerReply(op, o)
}
