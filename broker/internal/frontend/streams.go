package frontend

import (
	"context"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/frontend/holder"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
)

// The methods in this file need the holder and fsm.LevelStreamProtocol. Package holder describes them.
// Any goroutine may call them, unless their comments say otherwise.

// StreamWatcher is an optional part of a Handler.
type StreamWatcher = holder.StreamWatcher

// The arguments and answers of requests about streams.
type (
	StreamQuery  = link.StreamQuery
	StreamInfo   = link.StreamInfo
	StoredOffset = link.StoredOffset
	ReadProgress = link.ReadProgress
	Outcome      = link.Outcome
)

// MaxStreamsQueried limits the names in a StreamQuery.
const MaxStreamsQueried = link.MaxStreamsQueried

// OutcomeOf returns the outcome that a result stands for.
func OutcomeOf(r *fsm.Result) Outcome { return link.OutcomeOf(r) }

// AdmitAppend waits until n messages may be appended. A request calls it, and then Append.
func (c *Channel) AdmitAppend(n int) error { return holder.AdmitAppend(c.publishing, c.held(), n) }

// Append submits a command. Unless it fails, done is called once.
func (c *Channel) Append(stream string, command *fsm.AppendToStream, done broker.Completer) error {
	c.backend.CountPublishes(int(command.Messages), true)
	return holder.Append(c.held(), stream, command, done)
}

// QueryStreams describes up to MaxStreamsQueried streams.
func (c *Channel) QueryStreams(ctx context.Context, q link.StreamQuery) ([]link.StreamInfo, error) {
	return holder.QueryStreams(ctx, c.held(), q)
}

// QueryPartitions describes a super stream.
func (c *Channel) QueryPartitions(ctx context.Context, name string, q link.StreamQuery) (*streamarg.SuperStream, error) {
	return holder.QueryPartitions(ctx, c.held(), name, q)
}

// CheckCreation fails if a part of a super stream would be refused.
func (c *Channel) CheckCreation(ctx context.Context, creation *streamarg.Creation) error {
	return holder.CheckCreation(ctx, c.held(), creation)
}

// StoreOffsets stores offsets, and returns the outcome of each.
func (c *Channel) StoreOffsets(ctx context.Context, offsets []link.StoredOffset) ([]link.Outcome, error) {
	return holder.StoreOffsets(ctx, c.held(), offsets)
}

// DeleteStream deletes the stream with the given name and number.
func (c *Channel) DeleteStream(ctx context.Context, name string, number uint64) error {
	return holder.DeleteStream(ctx, c.held(), name, number)
}

// QueueOf returns the number of a consumer's queue, or 0 if the consumer has ended.
func (c *Channel) QueueOf(tag string) uint64 { return holder.QueueOf(c.held(), tag) }

// SessionID returns the ID of the channel's session.
func (c *Channel) SessionID() fsm.Session { return holder.SessionOf(c.held()) }

// ReportProgress tells the leader what a consumer has read on this node.
func (c *Channel) ReportProgress(p link.ReadProgress) { holder.ReportProgress(c.held(), p) }

// ReleaseGroup tells the leader that the active member of a group has stopped reading.
func (c *Channel) ReleaseGroup(tag string) { holder.ReleaseGroup(c.held(), tag) }

// ForceClose stops the reader as the end of the session would, but leaves the session open.
func (c *Conn) ForceClose(reason string) { c.interrupt(errorf(Forced, "%s", reason)) }

// AwaitResults waits until the session's operations so far have their results, also after Drain.
func (s *Session) AwaitResults(ctx context.Context) error { return s.backend.Settled(ctx) }
