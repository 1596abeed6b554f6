package holder

import (
	"cmp"
	"context"
	"iter"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
)

// Take removes deliveries from the unacknowledged ones for a transaction, selecting them as
// SettleTag does. The caller passes the result once to Commit or PutBack.
func (ch *Channel) Take(tag uint64, multiple bool) (ranges []broker.Range, err error) {
	s := ch.session
	defer s.flush()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.awaitShorterLog()
	if ch.taken == nil {
		ch.taken = map[uint64]delivery{}
	}
	err = ch.take(tag, multiple, func(d delivery) {
		ch.taken[d.tag] = d
		if last := len(ranges) - 1; last >= 0 && ranges[last].To+1 == d.tag {
			ranges[last].To = d.tag
		} else {
			ranges = append(ranges, broker.Range{From: d.tag, To: d.tag})
		}
	})
	ch.pushTags(link.Take, ranges)
	return ranges, err
}

// PutBack makes deliveries that Take removed unacknowledged again.
func (ch *Channel) PutBack(ranges []broker.Range) {
	s := ch.session
	defer s.flush()
	s.mu.Lock()
	defer s.mu.Unlock()
	ch.pushTags(link.PutBack, ranges)
	for d := range ch.takenIn(ranges) {
		delete(ch.taken, d.tag)
		ch.unacked.add(d)
	}
}

// pushTags adds a notice about taken deliveries to the log. The caller holds the session's mu.
func (ch *Channel) pushTags(kind link.NoticeKind, ranges []broker.Range) {
	if tags := ch.leaderTags(ranges); len(tags) > 0 && !ch.closed {
		ch.session.pushNotice(&link.Notice{Kind: kind, Channel: ch.number, Tags: tags})
	}
}

// leaderTags returns the current leader's tags of taken deliveries. The caller holds the session's mu.
func (ch *Channel) leaderTags(ranges []broker.Range) (tags []fsm.Run) {
	for d := range ch.takenIn(ranges) {
		tags = link.AppendTag(tags, d.leaderTag)
	}
	return tags
}

// takenIn yields the deliveries in ranges that Take returned. The caller holds the session's mu.
func (ch *Channel) takenIn(ranges []broker.Range) iter.Seq[delivery] {
	return func(yield func(delivery) bool) {
		for _, r := range ranges {
			for tag := r.From; tag <= r.To; tag++ {
				if d, ok := ch.taken[tag]; ok && !yield(d) {
					return
				}
			}
		}
	}
}

// Commit is broker.Channel.Commit for operations whose settlements are in Ranges. A transaction
// takes effect at most once, even if the leader changes.
func (ch *Channel) Commit(ctx context.Context, operations []broker.Operation) (fsm.Result, error) {
	return CommitAcross(ctx, ch, operations, nil)
}

// ownedOperation is an operation of a transaction, with the channel that its Ranges belong to.
type ownedOperation struct {
	*broker.Operation
	owner *Channel
}

// CommitAcross is Commit for settlements that other channels of the session have taken. owners holds
// those channels by the index of the operation. If one has closed, the commit is refused. Settlements
// of more than one channel need fsm.LevelSeveralChannels.
func CommitAcross(ctx context.Context, ch *Channel, operations []broker.Operation, owners map[int]*Channel) (fsm.Result, error) {
	var logged []ownedOperation // all but the direct replies
	via := ch                   // any channel can publish, so the request names one that settles
	for i := range operations {
		if o := &operations[i]; !isReply(o) {
			logged = append(logged, ownedOperation{o, cmp.Or(owners[i], ch)})
			via = cmp.Or(owners[i], via)
		}
	}
	a, err := ch.session.call(ctx, &call{
		request: link.Request{Kind: link.Commit, Channel: via.number},
		rebuild: func() []link.Operation { return via.linkOperations(logged) },
		applied: func(commands []link.Outcome) []link.Outcome { return finishApplied(logged, commands) },
		accept: func(*link.Answer) {
			for _, o := range logged {
				for d := range o.owner.takenIn(o.Ranges) {
					delete(o.owner.taken, d.tag)
					d.consumer.settled(o.Kind, d.sequence)
				}
			}
		},
	})
	if err != nil {
		if a != nil { // otherwise the outcome is unknown, and the channel is about to close
			for _, o := range logged {
				o.owner.PutBack(o.Ranges)
			}
		}
		return fsm.Result{}, err
	}
	parts, outcomes := make([]fsm.Result, len(operations)), a.Parts
	for i := range operations {
		if !isReply(&operations[i]) && len(outcomes) > 0 {
			parts[i] = fsm.Result{Code: outcomes[0].Code, Message: outcomes[0].Message, Routed: outcomes[0].Routed}
			outcomes = outcomes[1:]
		}
	}
	if len(logged) < len(operations) {
		err = ch.sendReplies(ctx, operations, parts)
	}
	return fsm.Result{Parts: parts}, err
}

func isReply(o *broker.Operation) bool { return !o.Settle && broker.IsReply(o.Exchange, o.RoutingKey) }

// linkOperations converts a transaction for the current leader. The caller holds the session's mu.
func (ch *Channel) linkOperations(operations []ownedOperation) []link.Operation {
	list := make([]link.Operation, len(operations))
	for i, o := range operations {
		if !o.Settle {
			p := linkPublication(&o.Publication)
			list[i].Publication = &p
			continue
		}
		list[i].Kind, list[i].Tags = o.Kind, o.owner.leaderTags(o.Ranges)
		if o.owner != ch {
			list[i].Channel = o.owner.number
		}
		if o.owner.closed { // a new channel may have its number and tags, but none has the tag 0
			list[i].Tags = []fsm.Run{{}}
		}
	}
	return list
}

// finishApplied completes a transaction that an earlier leader has applied. It returns the outcome of
// each operation, given those of the commands, of which a settlement has one for each of its queues
// and for each of its consumers of streams. The deliveries were reported to the new leader, so they
// are settled again to free their credit. The caller holds the session's mu.
func finishApplied(operations []ownedOperation, commands []link.Outcome) []link.Outcome {
	list := make([]link.Outcome, len(operations))
	type source struct {
		queue  uint64
		reader *consumer // nil unless the queue is a stream
	}
	next, sources := 0, map[source]bool{}
	settled := map[*Channel][]broker.Range{}
	for _, o := range operations {
		settled[o.owner] = append(settled[o.owner], o.Ranges...)
	}
	for ch, ranges := range settled {
		ch.pushTags(link.PutBack, ranges)
	}
	for i, o := range operations {
		ch := o.owner
		if !o.Settle && next < len(commands) {
			list[i] = commands[next]
			next++
		}
		clear(sources)
		for d := range ch.takenIn(o.Ranges) {
			from, kind := source{queue: d.queue}, fsm.Acknowledge
			if d.consumer.readsStream() { // the log does not record a stream's requeues
				from.reader, kind = d.consumer, o.Kind
			}
			if sources[from] = true; !ch.closed {
				ch.pushSettlement(kind, true, d)
			}
		}
		next += len(sources)
	}
	return list
}

// routedParts records in a transaction's results whether its direct replies were routed.
type routedParts []fsm.Result

func (p routedParts) Complete(index uint64, r fsm.Result) { p[index].Routed = r.Routed }

// sendReplies sends the direct replies of a committed transaction and waits for their results.
func (ch *Channel) sendReplies(ctx context.Context, operations []broker.Operation, parts []fsm.Result) error {
	for i := range operations {
		if o := &operations[i]; isReply(o) {
			reply := o.Publication
			reply.Token = uint64(i)
			ch.CountPublishes(1, false)
			if err := ch.Publish(ctx, []broker.Publication{reply}, routedParts(parts)); err != nil {
				return err
			}
		}
	}
	return ch.session.Settled(ctx)
}
