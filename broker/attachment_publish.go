package broker

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/permit"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/leader/largebody"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/limit/bodypool"
	"github.com/warrenmq/warren/fsm"
)

func publicationOf(m *link.Publication) Publication {
	return Publication{Exchange: m.Exchange, RoutingKey: m.RoutingKey, Properties: m.Properties, Body: m.Body,
		Upload: m.Upload}
}

// Publish implements link.Leader. It never waits, because the holder bounds what is in flight and
// asks with link.Admit when publishes must wait.
func (k *memberLink) Publish(lane uint64, p *link.Publishes) {
	a := k.begin(lane)
	if a == nil {
		return
	}
	defer a.handling.Unlock()
	if len(p.List) > 0 && p.List[0].Append != nil {
		a.appendToStreams(p)
		return
	}
	s, ch := a.session, a.channels.Get(p.Channel)
	unconfirmed := ch != nil && !ch.confirms()
	scratch := submissionPool.Get().(*[]proposer.Submission)
	subs, messages := (*scratch)[:0], 0
	var replies []int   // indexes in p.List
	var closed []uint64 // uploads that are published or dropped
	for i := range p.List {
		m, op := &p.List[i], p.First+uint64(i)
		if refusal := a.permit(ch, op, m); refusal.Code != fsm.OK {
			k.holder.Result(lane, op, refusal)
			if m.Upload != 0 {
				subs = append(subs, proposer.NewSubmission(&fsm.DropUpload{Session: s.ID, Upload: m.Upload}, nil))
				closed = append(closed, m.Upload)
			}
			continue
		}
		switch {
		case m.Total > 0:
			s.markOwner()
			part := &fsm.BodyPart{Session: s.ID, Upload: m.Upload, Offset: m.Offset, Total: m.Total, Bytes: m.Body}
			subs = append(subs, s.uploads.Part(part, op, a))
			subs[len(subs)-1].Operation = op
			continue
		case IsReply(m.Exchange, m.RoutingKey):
			replies = append(replies, i)
		default:
			subs = append(subs, proposer.Submission{Done: a, Token: op, Operation: op, Unconfirmed: unconfirmed})
			sub := &subs[len(subs)-1]
			sub.Publish = fsm.Publish{Vhost: s.Vhost.Number, Exchange: m.Exchange, RoutingKey: m.RoutingKey,
				Properties: m.Properties, Body: m.Body, Upload: m.Upload, Session: s.ID}
			if sub.Size = fsm.Size(&sub.Publish); m.Upload != 0 {
				closed = append(closed, m.Upload)
			}
			if s.mqttID != "" {
				if err := s.extendForMQTT(sub); err != nil {
					s.leadership.tracing.Refused(s.traced, m.Exchange, m.RoutingKey, m.Properties, err.Error())
					k.holder.Result(lane, op, link.Outcome{Code: fsm.QueueFull, Message: err.Error()})
					*sub, subs = proposer.Submission{}, subs[:len(subs)-1]
					if m.Upload != 0 {
						subs = append(subs, proposer.NewSubmission(&fsm.DropUpload{Session: s.ID, Upload: m.Upload}, nil))
					}
				}
			}
		}
		messages++
	}
	buffer, last := link.BufferOf(p), len(subs)-1
	if buffer != nil && len(replies) == 0 && last >= 0 && subs[last].Command == nil && subs[last].Extended == nil {
		subs[last].Done = &lastInBuffer{a, buffer}
	}
	s.countPublishes(messages)
	_ = s.submissions.Submit(a.context, false, subs...) // fails only after the leadership has ended
	if len(closed) > 0 {
		s.uploads.Finish(closed...)
	}
	clear(subs)
	*scratch = subs
	submissionPool.Put(scratch)
	for _, i := range replies {
		a.routeReply(p.First+uint64(i), publicationOf(&p.List[i]))
	}
	a.endCheck()
	a.updateGate(false)
}

// permit returns why a message or part is refused or discarded, or a zero Outcome. ch may be nil. The
// caller holds handling.
func (a *attachment) permit(ch *attachedChannel, op uint64, m *link.Publication) link.Outcome {
	// An earlier leader may have closed the channel of a reply that was still unanswered.
	if ch == nil && !IsReply(m.Exchange, m.RoutingKey) || ch.discards(op) {
		if m.Total == 0 {
			ReportDiscard(a.session, fsm.MessageDropped, "its channel is closing", m.Exchange, m.RoutingKey)
		}
		return link.Outcome{Code: link.Discarded}
	}
	var err error
	if m.Total > 0 {
		if err = a.session.permit.Upload(); err == nil {
			err = a.session.uploads.Admit(context.Background(), m.Upload, m.Total, largebody.InProgress)
		}
	} else if err = a.session.checkPublish(m); err != nil {
		a.session.leadership.tracing.Refused(a.session.traced, m.Exchange, m.RoutingKey, m.Properties, err.Error())
	}
	if err == nil {
		return link.Outcome{}
	}
	if ch != nil {
		ch.refused = op
	}
	return outcomeOf(err)
}

// checkPublish repeats the checks that the holder's front end made with its cache.
func (s *Session) checkPublish(m *link.Publication) error {
	if err := s.permitPublish(m.Exchange, m.RoutingKey, m.Properties); err != nil {
		return err
	}
	if _, found := s.FindExchange(m.Exchange); !found {
		return s.noExchange(m.Exchange)
	}
	return nil
}

// Complete implements Completer for publishes, whose token is their operation. A publish that the
// end of the leadership interrupted stays unanswered, so that the holder resolves it.
func (a *attachment) Complete(op uint64, r fsm.Result) {
	if r.Code != NotLeader && r.Code != LeadershipLost {
		a.link.holder.Result(a.lane, op, nameFullQueue(a.session.machine, a.session.Client.Protocol, link.OutcomeOf(&r), r.Queue))
	}
}

// nameFullQueue adds the queue that has refused a publish to its outcome, if the protocol reports it.
func nameFullQueue(m *fsm.Machine, protocol string, o link.Outcome, queue uint64) link.Outcome {
	if o.Code == fsm.QueueFull && protocols.Named(protocol).NamesFullQueues() {
		if q, found := m.QueueByNumber(queue); found {
			o.Message = link.FullQueuePrefix + q.Name
		}
	}
	return o
}

// lastInBuffer completes the last publish in a buffer of the link. Results arrive in order, so log
// entries then have copies of all its messages.
type lastInBuffer struct {
	attachment *attachment
	buffer     []byte
}

// Complete implements Completer.
func (l *lastInBuffer) Complete(op uint64, r fsm.Result) {
	if r.Code < NotLeader { // otherwise the proposer may still be encoding them
		bodypool.Put(l.buffer)
	}
	l.attachment.Complete(op, r)
}

// check answers link.CheckPublish. The caller holds handling.
func (a *attachment) check(m *link.Publication) (*link.Answer, error) {
	s := a.session
	a.endCheck()
	a.checked = s.HoldPublish() // a get on another connection must not overtake the publish
	t := link.Target{Version: s.leadership.links.version.Load(), Impersonates: s.permit.Access().Is(auth.Impersonator)}
	e, found := s.FindExchange(m.Exchange)
	t.Found, t.Internal = found, e.Internal
	if access := s.permit.Access(); access.LimitsTopics(m.Exchange) && permit.RoutesByTopic(&e) {
		t.LimitsKeys, t.KeyPattern = true, access.KeyPattern(m.Exchange)
	}
	err := s.permit.Publish(m.Exchange, m.RoutingKey, m.Properties)
	if err == nil {
		err = s.checkDelay(m.Exchange, m.RoutingKey, m.Properties)
	}
	a.traceCheck(m, t, err)
	return &link.Answer{Target: t}, err
}

// endCheck ends the hold that check began. The caller holds handling.
func (a *attachment) endCheck() {
	if a.checked != nil {
		a.checked()
		a.checked = nil
	}
}

// updateGate tells the holder if the session's publishes have come to need link.Admit and, with
// mayOpen, also if they no longer do.
func (a *attachment) updateGate(mayOpen bool) {
	s := a.session
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.gated && !mayOpen {
		return
	}
	if gated := s.admission.Gated(); gated != a.gated {
		a.gated = gated
		a.event(&link.Event{Kind: link.Gate, On: gated})
	}
}

// admit waits until n messages may be published. It returns how many more, up to spare, the rate
// limits allow at once.
func (a *attachment) admit(ctx context.Context, n, spare int) (uint64, error) {
	s := a.session
	if err := s.admission.Wait(ctx, n); err != nil {
		return 0, err
	}
	a.updateGate(true)
	for spare = max(spare, 0); spare > 0 && !s.admission.TakeRate(spare); {
		spare /= 2
	}
	return uint64(spare), nil
}
