package holder

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
)

// This file serves the stream protocol. Its functions are no methods, because those are public.

// AdmitAppend waits until alarms, throttling and rate limits allow n messages, and the log has capacity.
func AdmitAppend(ctx context.Context, ch *Channel, n int) error {
	s := ch.session
	if err := ctx.Err(); err != nil { // no append may follow one that was abandoned
		return err
	}
	if err := s.admit(ctx, n); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.awaitCapacity(ctx)
}

// Append submits a command that AdmitAppend has admitted, for the stream of the given name. Unless it
// fails, done is called once. A refusal does not affect the channel's other operations.
func Append(ch *Channel, stream string, c *fsm.AppendToStream, done broker.Completer) error {
	s := ch.session
	s.mu.Lock()
	if !s.accepts() {
		defer s.mu.Unlock()
		return s.endError()
	}
	ch.pushPublish(link.Publication{RoutingKey: stream, Append: c}, 0, done)
	s.mu.Unlock()
	s.flush()
	return nil
}

// QueryStreams describes up to link.MaxStreamsQueried streams.
func QueryStreams(ctx context.Context, ch *Channel, q link.StreamQuery) ([]link.StreamInfo, error) {
	a, err := ch.request(ctx, link.Request{Kind: link.QueryStreams, Query: &q})
	if err != nil {
		return nil, err
	}
	return a.Streams, nil
}

// QueryPartitions describes a super stream.
func QueryPartitions(ctx context.Context, ch *Channel, name string, q link.StreamQuery) (*streamarg.SuperStream, error) {
	a, err := ch.request(ctx, link.Request{Kind: link.QueryPartitions, Name: name, Query: &q})
	if err != nil {
		return nil, err
	}
	return a.SuperStream, nil
}

// CheckCreation fails if the leader would now refuse a part of a super stream, except for a permission.
func CheckCreation(ctx context.Context, ch *Channel, c *streamarg.Creation) error {
	return ch.do(ctx, link.Request{Kind: link.CheckCreation, Creation: c})
}

// StoreOffsets stores offsets, and returns the outcome of each.
func StoreOffsets(ctx context.Context, ch *Channel, offsets []link.StoredOffset) ([]link.Outcome, error) {
	a, err := ch.request(ctx, link.Request{Kind: link.StoreOffsets, Offsets: offsets})
	if err != nil {
		return nil, err
	}
	return a.Parts, nil
}

// DeleteStream deletes a stream, and fails if its name now belongs to a queue with another number.
func DeleteStream(ctx context.Context, ch *Channel, name string, number uint64) error {
	return ch.do(ctx, link.Request{Kind: link.DeleteQueue, Name: name, Number: number})
}

// QueueOf returns the number of a consumer's queue, or 0 if the consumer has ended.
func QueueOf(ch *Channel, tag string) uint64 {
	ch.session.mu.Lock()
	defer ch.session.mu.Unlock()
	if c := ch.byTag.Get(tag); c != nil {
		return c.Number
	}
	return 0
}

// SessionOf returns the ID of a channel's session.
func SessionOf(ch *Channel) fsm.Session {
	ch.session.mu.Lock()
	defer ch.session.mu.Unlock()
	return ch.session.id
}

// ReportProgress tells the leader what a consumer has read on this node. It sets p.Consumer.
func ReportProgress(ch *Channel, p link.ReadProgress) {
	ch.notifyOfReader(link.Progressed, p, func(s *link.StreamState) { s.Next = p.Next })
}

// ReleaseGroup tells the leader that the active member of a group has stopped reading.
func ReleaseGroup(ch *Channel, tag string) {
	ch.notifyOfReader(link.ReleaseGroup, link.ReadProgress{Tag: tag}, func(s *link.StreamState) { s.Member.Active = false })
}

func (ch *Channel) notifyOfReader(kind link.NoticeKind, p link.ReadProgress, update func(*link.StreamState)) {
	s := ch.session
	s.mu.Lock()
	if c := ch.byTag.Get(p.Tag); c.readsStream() {
		update(c.Stream)
		p.Consumer = c.ID
		s.pushNotice(&link.Notice{Kind: kind, Channel: ch.number, Progress: &p})
	}
	s.mu.Unlock()
	s.flush()
}

// StreamWatcher is the receiver of a stream client. Its methods must not block.
type StreamWatcher interface {
	// AccessChanged says that the user's permissions may have changed, as after each leader change.
	AccessChanged()
	// CloseSoon asks for an orderly close. The leader ends the session if that takes too long.
	CloseSoon(reason string)
}

func (s *Session) reportAccessChange() {
	if w, ok := s.receiver.(StreamWatcher); ok {
		w.AccessChanged()
	}
}

// SinceServed returns how long ago a serving leader was last known to be there.
func SinceServed(h *Holder) time.Duration { return time.Since(h.lastServed()) }

// KnownIndex returns the highest log index that this node or its leader is known to have applied.
func KnownIndex(h *Holder) uint64 { return h.applied.Load() }
