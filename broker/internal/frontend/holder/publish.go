package holder

import (
	"context"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/limit/waits"
	"github.com/warrenmq/warren/fsm"
)

// maxBytes and maxOperations bound a session's log. Beyond them, publishes wait and the client's
// socket is not read. Settlements do not wait, because the deliveries bound them.
const (
	maxBytes      = 4 << 20
	maxOperations = 32_768
)

// publicationSize returns the approximate memory use of a publish, in bytes.
func publicationSize(p *link.Publication) int {
	const overhead = 48
	if c := p.Append; c != nil {
		return len(c.Entries) + overhead*int(c.Messages)
	}
	return overhead + len(p.Exchange) + len(p.RoutingKey) + len(p.Properties) + len(p.Body)
}

func linkPublication(m *broker.Publication) link.Publication {
	return link.Publication{Exchange: m.Exchange, RoutingKey: m.RoutingKey, Properties: m.Properties,
		Body: m.Body, Upload: m.Upload}
}

// Publish is broker.Session.Publish, except that done is also called later for a direct reply. Once
// a message is refused, the channel's later ones fail with link.Discarded.
func (ch *Channel) Publish(ctx context.Context, messages []broker.Publication, done broker.Completer) error {
	if err := ch.session.admit(ctx, len(messages)); err != nil {
		return err
	}
	return ch.Submit(ctx, messages, done)
}

// Submit is Publish for messages that LetIn has admitted.
func (ch *Channel) Submit(ctx context.Context, messages []broker.Publication, done broker.Completer) error {
	s := ch.session
	s.mu.Lock()
	err := s.awaitCapacity(ctx)
	if err == nil {
		for i := range messages {
			ch.pushPublish(linkPublication(&messages[i]), messages[i].Token, done)
		}
	}
	s.mu.Unlock()
	s.flush()
	return err
}

// BodyPart is broker.Session.BodyPart.
func (ch *Channel) BodyPart(ctx context.Context, upload, offset, total uint64, bytes []byte,
	token uint64, done broker.Completer) error {
	return ch.SendPart(ctx, upload, offset, total, bytes, false, token, done)
}

// SendPart is like BodyPart. kept says that this node keeps a copy of the body.
func (ch *Channel) SendPart(ctx context.Context, upload, offset, total uint64, bytes []byte, kept bool,
	token uint64, done broker.Completer) error {
	s := ch.session
	if offset == 0 {
		r := link.Request{Kind: link.Admit, Publication: &link.Publication{Upload: upload, Total: total}}
		if kept {
			r.Count = 1
		}
		if _, err := s.call(ctx, &call{request: r}); err != nil {
			return err
		}
	}
	if err := s.admit(ctx, 0); err != nil {
		return err
	}
	s.mu.Lock()
	err := s.awaitCapacity(ctx)
	if err == nil {
		ch.pushPublish(link.Publication{Body: bytes, Upload: upload, Offset: offset, Total: total}, token, done)
	}
	s.mu.Unlock()
	s.flush()
	return err
}

// DropUpload is broker.Session.DropUpload.
func (s *Session) DropUpload(upload uint64) {
	s.notify(&link.Notice{Kind: link.DropUpload, Number: upload})
}

// awaitCapacity waits until the log can take publishes. The node's limit does not apply to a session
// that has none in flight. The caller holds mu, which may be released meanwhile.
func (s *Session) awaitCapacity(ctx context.Context) error {
	h := s.holder
	for s.accepts() {
		if s.bytes < maxBytes && s.log.len() < maxOperations && (s.bytes == 0 || h.inFlight.Load() < h.maxInFlight) {
			return nil
		}
		s.waits.Begin(waits.InFlight)
		err := s.awaitChange(ctx)
		s.waits.End(waits.InFlight)
		if err != nil {
			return err
		}
	}
	return s.endError()
}

// pushPublish adds a publish to the log. The caller holds the session's mu.
func (ch *Channel) pushPublish(p link.Publication, token uint64, done broker.Completer) {
	s := ch.session
	op := s.push(publishOp, ch)
	op.publication, op.token, op.done = p, token, done
	size := publicationSize(&p)
	s.bytes += size
	if op.isReply() {
		s.unansweredReplies++
	}
	s.holder.inFlight.Add(int64(size))
	if ch.closed { // the leader no longer knows the channel
		if p.Total == 0 {
			ReportDiscard(s, fsm.MessageDropped, "its channel is closed", p.Exchange, p.RoutingKey)
		}
		s.completePublish(s.log.tail()-1, link.Outcome{Code: link.Discarded})
		if p.Upload != 0 {
			s.pushNotice(&link.Notice{Kind: link.DropUpload, Number: p.Upload})
		}
	}
}

// completePublish passes the outcome of a publish to its Completer. It ignores other operations. The
// caller holds mu.
func (s *Session) completePublish(number uint64, o link.Outcome) {
	op := s.log.at(number)
	if op == nil || op.kind != publishOp || op.answered {
		return
	}
	size := publicationSize(&op.publication)
	s.bytes -= size
	if op.isReply() {
		s.unansweredReplies--
		if s.closing {
			s.holder.outbox.flushLater(s)
		}
	}
	s.holder.inFlight.Add(-int64(size))
	failsChannel := op.publication.Append == nil
	op.answered, op.publication = true, link.Publication{}
	if failsChannel && o.Code != fsm.OK && o.Code < broker.NotLeader && (op.channel.refused == 0 || number < op.channel.refused) {
		op.channel.refused = number
	}
	op.done.Complete(op.token, fsm.Result{Code: o.Code, Message: o.Message, Routed: o.Routed})
}
