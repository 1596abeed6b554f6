package broker

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// notForStreams returns RabbitMQ's error for a method that streams lack. The CLI matches it.
func notForStreams(method string, d *dispatch.Dispatcher) error {
	return errorf(fsm.NotImplemented, "NOT_IMPLEMENTED - %s not supported by stream queues queue '%s' in vhost '%s'",
		method, d.Queue().Name, d.Queue().Vhost)
}

// explainStreamRefusal adds the cause to the error of a declaration that a feature level without
// streams has refused. It returns other errors unchanged.
func explainStreamRefusal(err error, level uint16) error {
	if !strings.HasSuffix(err.Error(), `"unsupported queue type 'stream'"`) {
		return err
	}
	return errorf(fsm.PreconditionFailed, "%v; streams need feature level %d, but the cluster is at level %d: "+
		"upgrade every node and unset --max-feature-level", err, fsm.LevelStreams, level)
}

// streamOptions checks a new consumer against the type of its queue, and returns its options if that
// is a stream. The errors are RabbitMQ's, and shovels and the CLI match their wording.
func (ch *Channel) streamOptions(d *dispatch.Dispatcher, want *Consumer) (o streamarg.Options, err error) {
	q, arguments := d.Queue(), amqp091.Table(want.Arguments)
	invalid := func(argument, detail string) error {
		return errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - invalid arg '%s' for queue '%s' in vhost '%s'%s",
			argument, q.Name, q.Vhost, detail)
	}
	if ch.session.readsLocally() {
		if !d.IsStream() {
			err = ch.session.noStream(q.Name)
		}
		return o, err
	}
	if !d.IsStream() {
		switch name := streamarg.Find(arguments); {
		case name == "":
			return o, nil
		case d.Quorum():
			return o, invalid(name, " of queue type rabbit_quorum_queue")
		default:
			return o, invalid(name, " of queue type rabbit_classic_queue")
		}
	}
	if _, found := arguments.Lookup("x-priority"); found {
		return o, invalid("x-priority", " of queue type rabbit_stream_queue")
	}
	o, err = streamarg.Parse(arguments)
	if e, ok := errors.AsType[*streamarg.Error](err); ok {
		return o, invalid(e.Argument, ": "+e.Reason)
	}
	ch.mu.Lock()
	defer ch.mu.Unlock()
	switch {
	case ch.linkCredit.Load():
	case ch.prefetch == 0:
		return o, errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - consumer prefetch count is not set for stream queue '%s' in vhost '%s'", q.Name, q.Vhost)
	case want.AutoAck:
		return o, errorf(fsm.NotImplemented,
			"NOT_IMPLEMENTED - automatic acknowledgement not supported by stream queue '%s' in vhost '%s'", q.Name, q.Vhost)
	}
	return o, nil
}

// Unrepairable reports whether no other node has any of the corrupt messages, so that a reader of this
// node's copy may continue without them. It does not block.
func (b *Broker) Unrepairable(e *fsm.CorruptError) bool {
	b.repairer.ReportCorruption()
	return b.repairer.Unrepairable(e)
}

// CursorState describes a named cursor of a stream.
type CursorState struct {
	Name      string
	Offset    uint64    // where a consumer resumes, unless retention has removed that message
	Lag       uint64    // retained messages from Offset on
	Missed    uint64    // messages from Offset on that retention has removed
	Oldest    time.Time // arrival of the first of the Lag messages; zero if there is none
	Updated   time.Time // when the cursor last moved
	Consumers int       // of which one is active
	Origin    uint64    // see fsm.CursorInfo
}

// cursors describes the cursors of a stream, sorted by name.
func (l *leadership) cursors(stream uint64) []CursorState {
	var consumers map[string]int
	if d := l.existingDispatcher(stream); d != nil && d.IsStream() {
		consumers = d.CursorConsumers()
	}
	var list []CursorState
	for _, c := range l.machine.Cursors(stream) {
		list = append(list, cursorState(l.machine, c, consumers[c.Name]))
	}
	return list
}

func cursorState(m *fsm.Machine, c fsm.CursorInfo, consumers int) CursorState {
	state := CursorState{Name: c.Name, Offset: streamarg.Offset(c.Next), Lag: c.Lag, Missed: c.Missed,
		Updated: time.UnixMilli(m.RealTime(c.Updated)), Consumers: consumers, Origin: c.Origin}
	if c.Oldest != 0 {
		state.Oldest = time.UnixMilli(m.RealTime(c.Oldest))
	}
	return state
}

// findStream returns the dispatcher of a stream that the session may read, once the session's earlier
// commands are applied.
func (s *Session) findStream(ctx context.Context, name string) (*dispatch.Dispatcher, error) {
	if err := s.permit.Queue(auth.Read, name); err != nil {
		return nil, err
	}
	if err := s.Settled(ctx); err != nil {
		return nil, err
	}
	_, d, err := s.findQueue(ctx, name)
	if err == nil && !d.IsStream() {
		err = errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - queue '%s' in vhost '%s' is not a stream, so it has no cursors", name, s.Vhost.Name)
	}
	return d, err
}

// Cursors lists the cursors of a stream, sorted by name.
func (s *Session) Cursors(ctx context.Context, stream string) ([]CursorState, error) {
	d, err := s.findStream(ctx, stream)
	if err == nil {
		err = s.leadership.verify(ctx)
	}
	if err != nil {
		return nil, err
	}
	return s.leadership.cursors(d.Queue().Number), nil
}

// ResetCursor moves a cursor of a stream, or creates it, and returns its state. position is first,
// last, next, an offset, an RFC 3339 time or an interval such as 90m. A cursor that has consumers is
// refused with ResourceLocked. No cursor is created with the name of a stored offset, because the caller
// would mistake that for a reset of the offset.
func (s *Session) ResetCursor(ctx context.Context, stream, name, position string) (_ CursorState, created bool, err error) {
	defer s.auditCursor("cursor.reset", stream, name, &err, slog.String("position", position))
	d, err := s.findStream(ctx, stream)
	if err != nil {
		return CursorState{}, false, err
	}
	to, err := streamarg.ParsePosition(position)
	if err != nil {
		return CursorState{}, false, errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - invalid position %.40q: %v", position, err)
	}
	number := d.Queue().Number
	if _, exists := s.machine.Cursor(number, name); !exists {
		if _, stored := s.machine.StreamName(number, fsm.OffsetName, name); stored {
			return CursorState{}, false, errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - '%s' of stream '%s' in vhost '%s' "+
				"is a stored offset of the stream protocol, not a cursor; its application can store another offset, "+
				"and 'warren cursors delete --offsets' deletes it", name, stream, s.Vhost.Name)
		}
	}
	release, err := s.reserve(fsm.PutCursor{Queue: number, Name: name})
	if err != nil {
		return CursorState{}, false, err
	}
	defer release()
	r, err := s.changeCursor(ctx, d, name, fsm.PutCursor{Queue: number, Name: name,
		Next: to.Resolve(s.machine, number, s.leadership.clock.Now())})
	if err != nil {
		return CursorState{}, false, err
	}
	info, ok := s.machine.Cursor(number, name)
	if !ok { // another client has deleted it already
		return CursorState{}, false, errorf(fsm.NotFound, "NOT_FOUND - cursor '%s' was deleted meanwhile", name)
	}
	return cursorState(s.machine, info, 0), r.Created, nil
}

// DeleteCursor deletes a cursor of a stream. A cursor that has consumers is refused with
// ResourceLocked.
func (s *Session) DeleteCursor(ctx context.Context, stream, name string) (err error) {
	defer s.auditCursor("cursor.delete", stream, name, &err)
	d, err := s.findStream(ctx, stream)
	if err == nil {
		_, err = s.changeCursor(ctx, d, name, fsm.DeleteCursor{Queue: d.Queue().Number, Name: name})
	}
	return err
}

// DeleteStreamName deletes a stored offset or a publisher's last ID. The latter also needs the write
// permission, because the publisher's repeated messages are then stored again.
func (s *Session) DeleteStreamName(ctx context.Context, stream string, kind fsm.StreamNameKind, name string) (err error) {
	action := "offset.delete"
	if kind == fsm.PublisherName {
		action, err = "publisher.delete", s.permit.Queue(auth.Write, stream)
	}
	defer s.auditCursor(action, stream, name[:min(len(name), fsm.MaxNameBytes)], &err)
	if err != nil {
		return err
	}
	d, err := s.findStream(ctx, stream)
	if err != nil {
		return err
	}
	// Below fsm.LevelStreamProtocol there are no names, so this also keeps the command out of the log.
	number := d.Queue().Number
	if _, found := s.machine.StreamName(number, kind, name); !found {
		return cmp.Or(s.leadership.verify(ctx), error(errorf(fsm.NotFound,
			"NOT_FOUND - no name %.255q in stream '%s' in vhost '%s'", name, stream, s.Vhost.Name)))
	}
	_, err = s.submissions.Call(ctx, fsm.DeleteStreamName{Queue: number, Kind: kind, Name: name})
	return err
}

func (s *Session) changeCursor(ctx context.Context, d *dispatch.Dispatcher, name string, c fsm.Command) (fsm.Result, error) {
	r := fsm.CheckCursorName(name)
	if r.Code != fsm.OK {
		return r, resultError(r)
	}
	r, err := d.ChangeCursor(ctx, s.submissions, name, c)
	switch {
	case errors.Is(err, dispatch.ErrCursorInUse):
		return r, errorf(fsm.ResourceLocked, "RESOURCE_LOCKED - cursor '%s' of stream '%s' in vhost '%s' has "+
			"consumers; stop them first", name, d.Queue().Name, s.Vhost.Name)
	case err != nil:
		return r, err
	}
	return r, resultError(r)
}

func (s *Session) auditCursor(action, stream, name string, err *error, details ...slog.Attr) {
	s.permit.Audit(action, err, append([]slog.Attr{slog.String("vhost", s.Vhost.Name), slog.String("stream", stream),
		slog.String("name", name)}, details...)...)
}
