package broker

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/leader/unacked"
	"github.com/warrenmq/warren/fsm"
)

// reserve removes the deliveries in runs of tags from the outstanding ones, because a holder's open
// transaction settles them.
func (ch *Channel) reserve(runs []fsm.Run) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	for _, r := range runs {
		ch.unacked.Take(r.From, r.To, ch.addReserved)
	}
}

// addReserved records a reserved delivery. The caller holds mu.
func (ch *Channel) addReserved(e unacked.Delivery) {
	if ch.reserved == nil {
		ch.reserved = map[uint64]unacked.Delivery{}
	}
	ch.reserved[e.Tag] = e
}

// takeReserved returns the reserved deliveries in runs of tags, as Take would have.
func (ch *Channel) takeReserved(runs []fsm.Run) *Held {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	h := &Held{from: ch}
	for _, r := range runs {
		for tag := r.From; tag <= min(r.To, ch.lastTag) && len(ch.reserved) > 0; tag++ {
			if e, ok := ch.reserved[tag]; ok {
				delete(ch.reserved, tag)
				h.deliveries.Add(e)
			}
		}
	}
	ch.addHeld(h)
	return h
}

func countTags(runs []fsm.Run) (n int) {
	for _, r := range runs {
		n += int(r.To-r.From) + 1
	}
	return n
}

// withOthers returns ch, which may be nil, together with the other open channels that a commit names.
// They are looked up before a later operation can reuse their numbers. The caller holds handling.
func (a *attachment) withOthers(ch *attachedChannel, list []link.Operation) *attachedChannel {
	for _, o := range list {
		if ch == nil || o.Channel == 0 || a.channels.Get(o.Channel) == nil {
			continue
		}
		if ch.others == nil {
			ch = &attachedChannel{Channel: ch.Channel, others: map[uint32]*Channel{}}
		}
		ch.others[o.Channel] = a.channels.Get(o.Channel).Channel
	}
	return ch
}

// commitOperations answers link.Commit.
func commitOperations(ctx context.Context, ch *attachedChannel, list []link.Operation) ([]link.Outcome, error) {
	operations := make([]Operation, len(list))
	complete := true
	for i, o := range list {
		if o.Publication != nil {
			operations[i].Publication = publicationOf(o.Publication)
			continue
		}
		from := ch.Channel
		if o.Channel != 0 {
			from = ch.others[o.Channel]
		}
		if from == nil {
			complete = false
			continue
		}
		if o.Kind != fsm.Requeue {
			o.Kind = min(o.Kind, fsm.Return)
		}
		operations[i] = Operation{Settle: true, Kind: o.Kind, Held: from.takeReserved(o.Tags)}
		complete = complete && operations[i].Held.deliveries.Len() == countTags(o.Tags)
	}
	if !complete { // some timed out before the holder took them, or their channel has closed
		putBackHeld(operations)
		return nil, errRequeued()
	}
	r, err := ch.Commit(ctx, operations)
	if err != nil {
		putBackHeld(operations)
	}
	parts := make([]link.Outcome, len(r.Parts))
	for i := range r.Parts {
		parts[i] = link.OutcomeOf(&r.Parts[i])
	}
	return parts, err
}

// putBackHeld makes the deliveries that a refused commit has not reached outstanding again.
func putBackHeld(operations []Operation) {
	held := map[*Channel][]*Held{}
	for i := range operations {
		if h := operations[i].Held; h != nil {
			held[h.from] = append(held[h.from], h)
		}
	}
	for ch, list := range held {
		ch.PutBack(list...)
	}
}
