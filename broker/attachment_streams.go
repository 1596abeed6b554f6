package broker

import (
	"cmp"
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/fsm"
)

// This file serves the stream protocol, whose consumers read on their own nodes.

func (s *Session) readsLocally() bool {
	return s.attachment != nil && protocols.Named(s.Client.Protocol).ReadsLocally()
}

// closeGrace is how long a connection that an operator closes may still store the offsets that its node
// has received. They have no answer, so their client cannot know which ones to repeat.
const closeGrace = 2 * time.Second

// endAfterGrace ends the sessions that their nodes have not closed within closeGrace.
func endAfterGrace(sessions []*Session, reason string) {
	grace, cancel := context.WithTimeout(context.Background(), closeGrace)
	defer cancel()
	for _, s := range sessions {
		select {
		case <-s.ended:
		case <-grace.Done():
			s.end(reason)
		}
	}
}

func outcomeOf(err error) link.Outcome {
	if err == nil {
		return link.Outcome{}
	}
	e := AsError(err)
	return link.Outcome{Code: e.Code, Message: e.Message}
}

// appendToStreams is Publish for a list of appends. The caller holds handling.
func (a *attachment) appendToStreams(p *link.Publishes) {
	s, subs, messages := a.session, make([]proposer.Submission, 0, len(p.List)), 0
	for i := range p.List {
		m, op := &p.List[i], p.First+uint64(i)
		var done Completer = a
		if buffer := link.BufferOf(p); buffer != nil && i == len(p.List)-1 {
			done = &lastInBuffer{a, buffer}
		}
		done, err := s.admitAppend(m.RoutingKey, m.Append, done)
		if err != nil {
			ReportDiscard(s, fsm.MessageRefused, err.Error(), "", m.RoutingKey)
			a.link.holder.Result(a.lane, op, outcomeOf(err))
			continue
		}
		subs = append(subs, proposer.Submission{Command: m.Append, Size: fsm.Size(m.Append), Done: done, Token: op, Operation: op})
		messages += int(m.Append.Messages)
	}
	s.countPublishes(messages)
	_ = s.submissions.Submit(a.context, false, subs...) // fails only after the leadership has ended
	a.updateGate(false)
}

// admitAppend checks the permission for an append, and the memory for a new publisher's name. It
// returns the Completer to use in place of done.
func (s *Session) admitAppend(stream string, c *fsm.AppendToStream, done Completer) (Completer, error) {
	if !s.permit.UsesService() { // its answer at the publisher's declaration stands
		if err := s.permit.Queue(auth.Write, stream); err != nil {
			return nil, err
		}
	}
	if c.Publisher == "" || c.Continues {
		return done, nil
	}
	release, err := s.reserve(c)
	return releasingCompleter{done, release}, err
}

type releasingCompleter struct {
	done    Completer
	release func()
}

// Complete implements Completer.
func (c releasingCompleter) Complete(token uint64, r fsm.Result) {
	c.release()
	c.done.Complete(token, r)
}

// permitAny succeeds if check does for one of the permissions.
func permitAny(check func(auth.Permission, string) error, permissions []auth.Permission, name string) error {
	var err error = errorf(fsm.AccessRefused, "ACCESS_REFUSED - the request names no permission")
	for _, p := range permissions {
		if err = check(p, name); err == nil {
			break
		}
	}
	return err
}

// stream returns the number of a stream for which the user has one of the permissions.
func (s *Session) stream(name string, needs ...auth.Permission) (uint64, error) {
	if err := permitAny(s.permit.Queue, needs, name); err != nil {
		return 0, err
	}
	if q, ok := s.machine.Queue(s.Vhost.Number, name); ok && q.Stream() {
		return q.Number, nil
	}
	return 0, s.noStream(name)
}

func (s *Session) noStream(name string) error {
	return errorf(fsm.NotFound, "NOT_FOUND - no stream '%.255s' in vhost '%s'", name, s.Vhost.Name)
}

// queryStreams answers link.QueryStreams.
func (s *Session) queryStreams(ctx context.Context, q *link.StreamQuery) ([]link.StreamInfo, error) {
	if q.Recheck {
		if err := s.leadership.system.Barrier(ctx); err != nil {
			return nil, err
		}
	}
	if err := s.readBarrier(ctx); err != nil {
		return nil, err
	}
	if q.Recheck && s.permit.UsesService() { // its answer at the start of a subscription stands
		return nil, ctx.Err()
	}
	list := make([]link.StreamInfo, len(q.Names))
	for i, name := range q.Names {
		number, err := s.stream(name, q.Needs...)
		start := streamarg.PositionOf(q.Start).Resolve(s.machine, number, s.leadership.clock.Now())
		value := func(kind fsm.StreamNameKind) *uint64 {
			if q.Reference != nil {
				if found, ok := s.machine.StreamName(number, kind, *q.Reference); ok {
					return &found.Value
				}
			}
			return nil
		}
		lastID, offset := value(fsm.PublisherName), value(fsm.OffsetName)
		if info, exists := s.machine.Stream(number); exists {
			list[i] = link.StreamInfo{Number: number, First: info.First, Next: info.Next, Start: start, LastID: lastID, Offset: offset,
				Ages: info.MaxAge >= 0}
		} else {
			list[i].Outcome = outcomeOf(cmp.Or(err, s.noStream(name)))
		}
	}
	return list, ctx.Err()
}

// queryPartitions answers link.QueryPartitions.
func (s *Session) queryPartitions(ctx context.Context, name string, q *link.StreamQuery) (*streamarg.SuperStream, error) {
	if err := permitAny(s.permit.Exchange, q.Needs, name); err != nil {
		return nil, err
	}
	if err := s.readBarrier(ctx); err != nil {
		return nil, err
	}
	super, r := streamarg.ReadSuperStream(s.machine, s.Vhost, name, q.Key)
	err := resultError(r)
	for i := 0; err == nil && i < len(super.Partitions); i++ {
		err = permitAny(s.permit.Queue, q.Needs, super.Partitions[i].Stream)
	}
	if err != nil {
		return nil, err
	}
	return super, nil
}

// checkCreation answers link.CheckCreation. The holder has checked the permissions.
func (s *Session) checkCreation(c *streamarg.Creation) error {
	growth, r := s.machine.CheckDeclarations(s.Vhost.Number, c.Name, c.Declarations(s.Vhost.Number))
	if r.Code != fsm.OK {
		return resultError(r)
	}
	release, err := s.reserveGrowth(growth, nil)
	if err == nil {
		release()
	}
	return err
}

// storeOffsets answers link.StoreOffsets with an outcome for each offset.
func (s *Session) storeOffsets(ctx context.Context, offsets []link.StoredOffset) ([]link.Outcome, error) {
	outcomes, subs := make([]link.Outcome, len(offsets)), make([]proposer.Submission, 0, len(offsets))
	for i, o := range offsets {
		number, err := s.stream(o.Stream, auth.Read)
		if err == nil && o.Number != 0 && o.Number != number {
			err = errorf(fsm.NotFound, "NOT_FOUND - stream '%s' in vhost '%s' was deleted after the client had subscribed, "+
				"and the offset does not belong to the new one", o.Stream, s.Vhost.Name)
		}
		c, release := fsm.StoreOffset{Queue: number, Name: o.Name, Offset: o.Offset}, func() {}
		if err == nil {
			release, err = s.reserve(c)
		}
		if outcomes[i] = outcomeOf(err); err == nil {
			defer release()
			subs = append(subs, proposer.NewSubmission(c, proposer.CompleterFunc(func(r fsm.Result) { outcomes[i] = link.OutcomeOf(&r) })))
		}
	}
	err := s.submissions.Submit(ctx, true, subs...)
	if err == nil && len(subs) < len(offsets) { // a deposed leader may not know a stream
		err = s.leadership.verify(ctx)
	}
	if err = cmp.Or(err, s.submissions.Wait(ctx)); err != nil {
		return nil, err
	}
	return outcomes, nil
}

// joinRemote is Dispatcher.JoinRemote with the group that the consumer's arguments name.
func (s *Session) joinRemote(ctx context.Context, c *consumer, arguments []byte, started func()) error {
	group, exchange := streamarg.GroupOf(arguments)
	remote := dispatch.Remote{Server: s.attachment.link.member.server, Group: group,
		Partition: streamarg.PartitionIndex(s.machine, s.Vhost, exchange, c.Dispatcher.Queue().Number)}
	return c.Dispatcher.JoinRemote(ctx, &c.Consumer, remote, started)
}

// noteProgress handles the notices link.Progressed and link.ReleaseGroup.
func (ch *Channel) noteProgress(kind link.NoticeKind, p *link.ReadProgress) {
	ch.mu.Lock()
	c := ch.consumers.Get(p.Tag)
	ch.mu.Unlock()
	if c == nil || c.id != p.Consumer || c.StreamReader() == nil {
		return
	}
	if kind == link.ReleaseGroup {
		c.StreamReader().ReleaseGroup()
		return
	}
	c.StreamReader().ReportProgress(p.Next, p.Missed)
	c.Dispatcher.Meter().Add(traffic.DeliverNoAck, int(p.Delivered))
	ch.meter.Add(traffic.DeliverNoAck, int(p.Delivered))
	ch.session.stats.deliveries.Add(p.Delivered)
	if t := ch.session.leadership.tracing; t.Active() && p.Delivered > 0 {
		t.DeliveredLocally(ch.session.traced, c.tag, tracedPlace(c.Dispatcher), p.Delivered, p.Next-1)
	}
}

// commitNotifier is a Node that can tell a follower of a commit at once.
type commitNotifier interface {
	NotifyCommit(server string, index, term uint64)
}

// notifyCommit is dispatch.Env.NotifyCommit.
func (l *leadership) notifyCommit(server string) {
	if node, ok := l.node.(commitNotifier); ok {
		index, term := l.machine.Applied()
		node.NotifyCommit(server, index, term)
	}
}
