package broker

import (
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
)

// streamState describes a new consumer's reader for its holder. It returns nil if r is nil.
func streamState(r *dispatch.StreamReader) *link.StreamState {
	if r == nil {
		return nil
	}
	s := r.State()
	if s.Remote != nil {
		return &link.StreamState{Member: link.GroupMember{Name: s.Remote.Group, Partition: s.Remote.Partition}}
	}
	return &link.StreamState{Next: s.Next, Filter: s.Filter.Values, MatchUnfiltered: s.Filter.MatchUnfiltered,
		Expression: s.Filter.Expression, Fingerprint: s.Fingerprint, Cursor: s.Cursor, CursorNumber: s.CursorNumber}
}

// resumeConsumers recreates a channel's consumers, in the order of state.Consumers, without adding them
// to the channel. It takes dispatchers' locks, so the caller must not hold the channel's.
func (t *adoption) resumeConsumers(ch *Channel, state *link.ChannelState) []adoptedConsumer {
	unacked := map[uint64][]uint64{} // by consumer; only for those with a cursor
	for _, sub := range state.Consumers {
		if sub.Stream != nil && sub.Stream.Cursor != "" {
			unacked[sub.ID] = nil
		}
	}
	for i := 0; len(unacked) > 0 && i < len(state.Holdings); i++ {
		h := &state.Holdings[i]
		if list, ok := unacked[h.Consumer]; ok {
			unacked[h.Consumer] = append(list, h.Sequence)
		}
	}
	list := make([]adoptedConsumer, len(state.Consumers))
	for i, sub := range state.Consumers {
		q := t.queue(sub.Number)
		c := ch.newConsumer(q.dispatcher, Consumer(sub.Consumer), sub.ID)
		c.source = t.sources[sub.Number]
		list[i] = adoptedConsumer{consumer: c, queue: q, stamp: sub.Stamp}
		if !q.dispatcher.IsStream() {
			continue
		}
		if s := sub.Stream; s != nil && ch.session.readsLocally() {
			q.dispatcher.ResumeRemote(&c.Consumer, dispatch.Remote{Server: ch.session.attachment.link.member.server,
				Group: s.Member.Name, Partition: s.Member.Partition, Active: s.Member.Active}, s.Next)
			continue
		}
		var reader dispatch.ReaderState
		var err error
		if s := sub.Stream; s != nil {
			reader = dispatch.ReaderState{Next: s.Next, Cursor: s.Cursor, CursorNumber: s.CursorNumber, Requeued: s.Requeued,
				Fingerprint: s.Fingerprint}
			reader.Filter, err = streamarg.NewFilter(s.Filter, s.MatchUnfiltered, s.Expression)
		}
		list[i].gone = !q.dispatcher.ResumeReader(&c.Consumer, reader, unacked[sub.ID]) || err != nil
	}
	return list
}
