package management

import (
	"encoding/json"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/stats/listing"
	"github.com/warrenmq/warren/fsm"
)

var (
	// Clients may echo the other fields of a cursor that they have read.
	putCursorOptions = options{keys: []string{"offset"},
		redundant: []string{"lag", "missed", "oldest_timestamp", "updated_timestamp", "consumers"}}
	deleteCursorOptions = options{}
)

// cursorRoutes returns the routes for the cursors of streams.
func cursorRoutes() []route {
	return []route{
		{get, "queues/{vhost}/{stream}/cursors", seeContents, (*call).cursors},
		{get, "queues/{vhost}/{stream}/cursors/{cursor}", seeContents, (*call).cursor},
		{put, "queues/{vhost}/{stream}/cursors/{cursor}", readQueue, putCursorOptions.guard((*call).putCursor)},
		{del, "queues/{vhost}/{stream}/cursors/{cursor}", readQueue, deleteCursorOptions.guard((*call).deleteCursor)},
	}
}

func cursorObject(s *broker.CursorState) object {
	return object{"name": s.Name, "offset": s.Offset, "lag": s.Lag, "missed": s.Missed, "consumers": s.Consumers,
		"oldest_timestamp": millisOrNull(s.Oldest), "updated_timestamp": s.Updated.UnixMilli()}
}

// lookupStream is lookupQueue for a route that only a stream has.
func (c *call) lookupStream() (broker.QueueRow, error) {
	_, q, err := c.lookupQueue()
	if err == nil && !isStream(&q) {
		err = badRequest("queue '%s' in vhost '%s' is not a stream, so it has no cursors", q.Name, q.Vhost)
	}
	return q, err
}

func (c *call) cursors() error {
	q, err := c.lookupStream()
	if err != nil {
		return err
	}
	return listResponse[broker.CursorState]{
		parts:   onePart(listing.Of(c.inspection.Cursors(&q))),
		name:    func(s *broker.CursorState) string { return s.Name },
		matches: func(s *broker.CursorState, match matcher) bool { return match(s.Name) },
		item:    cursorObject,
	}.respond(c)
}

func (c *call) cursor() error {
	q, err := c.lookupStream()
	if err != nil {
		return err
	}
	for _, s := range c.inspection.Cursors(&q) {
		if s.Name == c.args[2] {
			return c.one(cursorObject(&s))
		}
	}
	return errNotFound
}

func (c *call) putCursor() error {
	q, err := c.lookupStream()
	if err != nil {
		return err
	}
	b, err := c.body()
	if err != nil {
		return err
	}
	position, err := b.position("offset")
	if err != nil {
		return err
	}
	return c.withSession(q.Vhost, func(s *broker.Session) error {
		state, created, err := s.ResetCursor(c.ctx, q.Name, c.args[2], position)
		if err != nil {
			return cursorError(err)
		}
		status := http.StatusOK
		if created {
			status = http.StatusCreated
		}
		writeJSON(c.w, status, cursorObject(&state))
		return nil
	})
}

// position returns a required field that holds a position in a stream, as a number or a string.
func (b body) position(name string) (string, error) {
	const expected = "first, last, next, an offset, an RFC 3339 time, or an interval such as 90m"
	switch v := b[name].(type) {
	case json.Number:
		return strings.TrimSuffix(v.String(), ".0"), nil
	case string:
		return v, nil
	case nil:
		return "", badRequest("%s is missing: give %s", name, expected)
	}
	return "", badRequest("%s must be %s, not %.60v", name, expected, b[name])
}

func (c *call) deleteCursor() error {
	q, err := c.lookupStream()
	if err != nil {
		return err
	}
	return c.withSession(q.Vhost, func(s *broker.Session) error {
		if err := s.DeleteCursor(c.ctx, q.Name, c.args[2]); err != nil {
			return cursorError(err)
		}
		return c.done(http.StatusNoContent)
	})
}

// cursorError gives status 409 to the refusal to change a cursor that has consumers.
func cursorError(err error) error {
	if e := broker.AsError(err); e.Code == fsm.ResourceLocked {
		return &httpError{http.StatusConflict, errorBody{"conflict", fromBroker(e).Reason}}
	}
	return err
}
