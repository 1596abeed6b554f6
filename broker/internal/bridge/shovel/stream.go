package shovel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// errStartOver ends an attempt that has not failed, but must be repeated from its beginning.
var errStartOver = errors.New("the shovel must connect again")

// streamReader follows a shovel's position in its source, and has no effect unless that is a stream.
// A stream does not remember acknowledgements, so each consumer must say where to continue. The
// reader lasts across connections.
type streamReader struct {
	from  *spec.Source
	store *positionStore
	now   func() time.Time // the cluster's time, since this node's clock may be wrong
	gaps  gapWarner
	// selective is true if a filter or a cursor of the source decides which messages are delivered.
	selective bool
	position
	expectsStream bool    // the definition or a refusal suggests that a remote source is a stream
	misjudged     bool    // the last consumer was meant for the wrong type of queue
	number        uint64  // queue number of a local stream at the last connection; 0 if unknown
	first         *uint64 // the offset that the definition's start stood for; nil if unknown

	// These fields belong to the current connection.
	isStream bool
	guessed  bool           // isStream may be wrong
	fresh    bool           // Since was set just now, so the definition's start still applies
	after    uint64         // for a copy: the destination's cursor once all admitted messages are in
	copiedOf uint64         // for a copy: the Number of the local stream that the cursor belongs to, or 0
	inFlight []offsetRecord // admitted messages from Next on, in order of their tags
	reached  bool           // every message below End is admitted
}

type offsetRecord struct {
	tag, offset, origin uint64
	arrived             time.Time
	acked               bool
}

// newStreamReader returns a reader at the stored position.
func newStreamReader(from *spec.Source, store *positionStore, now func() time.Time, log *slog.Logger) *streamReader {
	r := &streamReader{from: from, store: store, now: now, gaps: gapWarner{log: log, queue: from.Queue}}
	r.selective = r.hasArgument(streamarg.CursorName) || r.hasArgument(streamarg.FilterName)
	r.expectsStream = declaresStream(from)
	r.load()
	return r
}

func (r *streamReader) load() {
	if r.position = r.store.load(identify(r.from)); r.copies() {
		r.first = r.Next
	}
}

// copies reports whether the position is a cursor of the destination.
func (r *streamReader) copies() bool { return r.store.copies }

// resumeCopy sets the position of a copy to its destination's cursor, which is 0 if there is none.
// origin is that of the last copied message, or 0 if it is unknown.
func (r *streamReader) resumeCopy(cursor, origin uint64) {
	known := r.Next
	if r.after, r.Next = cursor, r.first; cursor > 0 {
		r.Next = &cursor
	}
	if known == nil || r.Next == nil || *known != *r.Next {
		r.Digest = 0
	}
	r.copiedOf = origin
	if isDigest(origin) {
		r.Digest, r.copiedOf = origin, 0
	}
}

// hasPosition reports whether the reader knows where to continue in a stream.
func (r *streamReader) hasPosition() bool { return r.Next != nil || r.Since != 0 }

// restart discards the position in a stream that was deleted, whose successor counts from 0.
func (r *streamReader) restart() {
	if r.after == 0 && r.first != nil && r.copies() || !r.copies() && r.hasPosition() {
		r.Next, r.End = new(uint64(0)), nil
		r.first = r.Next
	}
}

func (r *streamReader) hasArgument(name string) bool {
	_, found := r.from.ConsumerArguments.Lookup(name)
	return found
}

// open prepares the reader for a new connection, and fixes where it starts. For seemsEmpty, see chooseType.
func (r *streamReader) open(s source, seemsEmpty bool) error {
	r.inFlight, r.reached, r.fresh = nil, false, false
	kind, end, number := s.inspect(r.from.Queue)
	r.chooseType(kind, seemsEmpty)
	if !r.isStream {
		if r.copies() {
			return errNotStream
		}
		return nil
	}
	local := kind == isStream
	r.gaps.reset(local)
	var relative uint64
	if l, ok := s.(*localSource); ok {
		relative = number - l.session.Vhost.Number
	}
	replaced := r.number != 0 && number != r.number || r.Number != 0 && relative != r.Number ||
		local && r.copiedOf != 0 && relative != r.copiedOf
	if r.number, r.Number = number, relative; replaced || local && r.Next != nil && *r.Next > end {
		if r.copies() && r.after > 0 {
			return wentBack(r.after)
		}
		r.restart()
	}
	if !r.hasPosition() {
		r.fixStart(local, end)
		r.first = r.Next
	}
	r.Plain = false
	if local && r.needsEnd() {
		r.End = &end
	}
	return nil
}

var errNotStream = fatalError{errors.New("dest-stream-cursor needs a stream as src-queue")}

func wentBack(cursor uint64) error {
	return fatalError{fmt.Errorf("the stream was copied up to %d, but has been replaced since; to append the new "+
		"one, delete the cursor that dest-stream-cursor names, and restart the shovel", cursor)}
}

func (r *streamReader) start() amqp091.Value {
	v, _ := r.from.ConsumerArguments.Lookup(streamarg.OffsetName)
	return v
}

// fixStart turns the definition's start into a position that a later consumer can use. end is known
// only for a local stream.
func (r *streamReader) fixStart(local bool, end uint64) {
	text, _ := r.start().Text()
	name := strings.ToLower(string(text))
	if !r.hasArgument(streamarg.OffsetName) {
		if name = "next"; r.copies() || r.from.DeleteAfter == spec.AfterQueueLength {
			name = "first"
		}
	}
	interval, isInterval := fsm.ParseInterval(string(text))
	switch offset, isOffset := r.start().Int(); {
	case isOffset && local:
		r.Next = new(min(uint64(max(offset, 0)), end))
	case isOffset:
		r.Next = new(uint64(max(offset, 0)))
	case name == "first", r.Plain && (name == "next" || name == "last" || isInterval):
		r.Next = new(uint64(0))
	case name == "next" && local:
		r.Next = &end
	case name == "next" || name == "last":
		r.Since, r.fresh = r.now().Unix(), true
	case isInterval:
		r.Since, r.fresh = max(r.now().Unix()-interval/1000, 1), true
	}
}

// needsEnd reports whether the shovel stops at the stream's current end, and that is not known yet.
func (r *streamReader) needsEnd() bool {
	return r.isStream && r.from.DeleteAfter == spec.AfterQueueLength && r.End == nil
}

// bounded reports whether the shovel stops at End.
func (r *streamReader) bounded() bool {
	return r.isStream && r.from.DeleteAfter == spec.AfterQueueLength
}

// begin stores the position before the connection's first consumer starts.
func (r *streamReader) begin(ctx context.Context) error {
	if !r.isStream && !r.Plain {
		return nil
	}
	if !r.bounded() {
		r.End = nil
	} else if r.Next != nil && !r.hasArgument(streamarg.CursorName) {
		r.reached = *r.Next >= *r.End
	}
	return r.save(ctx)
}

// expectsMore reports whether a message below End must still arrive. Otherwise, only a silent
// consumer shows that there is none.
func (r *streamReader) expectsMore() bool {
	return !r.reached && r.Next != nil && !r.selective
}

func (r *streamReader) save(ctx context.Context) error {
	p := r.position
	if r.copies() {
		p.Next, p.Digest, p.Read = r.first, 0, 0
		if r.store.stored == "" && !p.Plain && p.Number == 0 && p.Since == 0 && (p.Next == nil || *p.Next == 0) &&
			r.store.currentCount() == nil {
			return nil // the definition and the cursor say as much
		}
	}
	err := r.store.save(ctx, p)
	if errors.Is(err, errStartOver) {
		r.load()
	}
	return err
}

// consume starts a consumer at the position.
func (r *streamReader) consume(ctx context.Context, s source, queue string, prefetch int) error {
	arguments := r.from.ConsumerArguments
	switch {
	case !r.isStream:
		arguments = r.asQueue()
	case r.Next != nil:
		arguments = withOffset(arguments, int64(*r.Next))
	case r.Since != 0 && !r.fresh:
		arguments = withOffset(arguments, time.Unix(r.Since, 0))
	}
	r.fresh = false
	err := s.consume(ctx, queue, prefetch, arguments)
	if remote, ok := s.(*remoteSource); ok && err == nil && r.guessed && !r.isStream {
		err = remote.checkNoStream(ctx, queue)
	}
	err = r.checkRefusal(err)
	if err != nil || r.isStream || !r.canBeStream() {
		return err
	}
	r.becomePlain()
	return r.save(ctx)
}

// withOffset returns consumer arguments with another x-stream-offset.
func withOffset[T int64 | string | time.Time](arguments amqp091.Table, start T) amqp091.Table {
	return withArgument(arguments, streamarg.OffsetName, start)
}

// withArgument returns consumer arguments in which one has the given value.
func withArgument[T int64 | string | time.Time](arguments amqp091.Table, name string, value T) amqp091.Table {
	field, _ := amqp091.AppendField(nil, name, value) // these types always encode
	return amqp091.PropertyBytes{0, 0}.AppendWith(nil, amqp091.PropertyHeaders, arguments).
		AppendWithField(nil, field).Headers()
}

// offsetOf returns the offset of a delivery from a stream.
func offsetOf(m *message) (offset uint64, ok bool) {
	v, _ := m.properties.Headers().Lookup(streamarg.OffsetName)
	n, ok := v.Int()
	return uint64(n), ok && n >= 0 && n < fsm.MaxCopiedSequence
}

// admit records the offsets of deliveries, and returns how many of the first ones are to be
// forwarded.
func (r *streamReader) admit(ctx context.Context, batch []*message) (int, error) {
	if !r.isStream {
		return len(batch), nil
	}
	for i, m := range batch {
		offset, ok := offsetOf(m)
		switch {
		case !ok && r.copies():
			return 0, errNotStream
		case !ok && r.guessed:
			r.becomePlain()
			return len(batch), r.save(ctx)
		case !ok:
			continue
		case r.copies() && offset < r.after:
			return 0, wentBack(r.after)
		case r.bounded() && offset >= *r.End:
			r.reached = true
			return i, nil
		case r.Next == nil:
			r.Next, r.Since, r.first = new(offset), 0, new(offset)
			if err := r.save(ctx); err != nil {
				return 0, err
			}
		}
		if !r.selective {
			r.gaps.observe(offset)
		}
		m.origin = r.Number
		if !m.arrived.IsZero() {
			m.origin = digest(m)
		}
		m.offset, m.after, r.after = offset, r.after, offset+1
		r.inFlight = append(r.inFlight, offsetRecord{tag: m.tag, offset: offset, origin: m.origin, arrived: m.arrived})
		r.reached = r.reached || r.bounded() && offset+1 == *r.End
	}
	return len(batch), nil
}

// ack moves the position past the acknowledged messages that no other one precedes, and stores it.
func (r *streamReader) ack(ctx context.Context, tags []uint64) error {
	for _, tag := range tags {
		if i, ok := slices.BinarySearchFunc(r.inFlight, tag, offsetRecord.compare); ok {
			r.inFlight[i].acked = true
		}
	}
	n := 0
	for n < len(r.inFlight) && r.inFlight[n].acked {
		n++
	}
	if n == 0 {
		return nil
	}
	last := r.inFlight[n-1]
	r.Next, r.Digest, r.inFlight = new(last.offset+1), 0, r.inFlight[n:]
	if isDigest(last.origin) {
		r.Digest, r.Read = last.origin, r.now().Add(-time.Since(last.arrived)).Unix()
	}
	return r.save(ctx)
}

func (o offsetRecord) compare(tag uint64) int { return cmp.Compare(o.tag, tag) }
