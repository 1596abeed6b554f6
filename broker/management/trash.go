package management

import (
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

var (
	readTrash = requirement{role: auth.Administrator, text: "tag administrator, read on the name of the entry's queue or exchange"}

	restoreTrashOptions = options{keys: []string{"to", "limit", "next", "upto"},
		redundant: []string{"restored", "kept", "reason", "entry"}}
)

// trashRoutes returns the routes for discarded messages and the trash. They are Warren extensions.
func trashRoutes() []route {
	return []route{
		{get, "discards", anyTag, (*call).discards},
		{get, "discards/{vhost}", anyTag, (*call).discards},
		{get, "trash", administrator, (*call).trash},
		{get, "trash/{vhost}", administrator, (*call).trash},
		{get, "trash/{vhost}/{id}", administrator, (*call).trashEntry},
		{del, "trash/{vhost}/{id}", readTrash, options{}.guard((*call).deleteTrash)},
		{get, "trash/{vhost}/{id}/messages", readTrash, (*call).peekTrash},
		{post, "trash/{vhost}/{id}/restore", readTrash.and("write on amq.default"), restoreTrashOptions.guard((*call).restoreTrash)},
	}
}

func timeText(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339Nano) }

func trashObject(e *fsm.TrashEntry) object {
	return object{"id": e.ID, "vhost": e.Vhost, "source": string(e.Source), "queue": e.Name,
		"arguments": fromTable(e.Arguments), "reason": e.Reason,
		"messages": e.Messages, "message_bytes": e.Bytes, "messages_scheduled": e.Scheduled, "received": e.Received,
		"restored": e.Restored, "started": timeText(e.Started), "changed": timeText(e.Changed), "ends": timeText(e.Ends)}
}

func (c *call) trash() error {
	if len(c.args) > 0 {
		if _, err := c.lookupVhost(c.args[0]); err != nil {
			return err
		}
	}
	items := []object{}
	for _, e := range c.inspection.Trash() {
		if len(c.args) == 0 || e.Vhost == c.args[0] {
			items = append(items, trashObject(&e))
		}
	}
	return c.ok(items)
}

// lookupTrash returns the entry named in the request path.
func (c *call) lookupTrash() (fsm.VhostInfo, fsm.TrashEntry, error) {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return v, fsm.TrashEntry{}, err
	}
	id, err := strconv.ParseUint(c.args[1], 10, 64)
	if err != nil {
		return v, fsm.TrashEntry{}, badRequest("the ID of a trash entry is a number, not %.40q", c.args[1])
	}
	e, found := c.inspection.TrashEntry(v, id)
	if !found {
		return v, e, &httpError{http.StatusNotFound, errorBody{"not_found",
			fmt.Sprintf("no entry %d in the trash of vhost '%s'; it may have ended or been deleted", id, v.Name)}}
	}
	return v, e, nil
}

func (c *call) trashEntry() error {
	_, e, err := c.lookupTrash()
	if err != nil {
		return err
	}
	return c.one(trashObject(&e))
}

func (c *call) deleteTrash() error {
	v, e, err := c.lookupTrash()
	if err != nil {
		return err
	}
	return c.withSession(v.Name, func(s *broker.Session) error {
		n, err := s.DeleteTrash(c.ctx, e.ID)
		if err != nil {
			return err
		}
		return c.ok(object{"deleted": n})
	})
}

func (c *call) peekTrash() error {
	v, e, err := c.lookupTrash()
	if err != nil {
		return err
	}
	return c.peek(v.Name, broker.Peek{Trash: e.ID}, false)
}

// restoreTrash restores one batch of messages, and is continued like moveMessages. The response has the
// entry, whose total "restored" also counts the batches whose responses were lost.
func (c *call) restoreTrash() error {
	v, e, err := c.lookupTrash()
	if err != nil {
		return err
	}
	b, err := c.body()
	if err != nil {
		return err
	}
	m := broker.Move{Trash: e.ID}
	if m.To, err = b.text("to", ""); err != nil {
		return err
	}
	switch {
	case m.To != "":
	case e.Source != fsm.TrashFromQueue:
		return badRequest("the messages are from %s '%s', so the key to must name a queue for them", e.Source, e.Name)
	case b["to"] != nil:
		return badRequest("to must not be empty; leave it out to restore to queue '%s'", e.Name)
	default:
		m.To = e.Name
	}
	if err := b.selection(&m); err != nil {
		return err
	}
	return c.withSession(v.Name, func(s *broker.Session) error {
		got, err := s.Move(c.ctx, m)
		if err != nil && !isNotFound(err) {
			return err
		}
		_, e, gone := c.lookupTrash()
		if gone != nil {
			return gone
		} else if err != nil {
			return &httpError{http.StatusNotFound, errorBody{"not_found",
				fmt.Sprintf("no queue '%s' in vhost '%s'; declare it, or name another with the key to", m.To, v.Name)}}
		}
		o := object{"restored": got.Moved, "kept": got.Kept, "next": got.Next, "upto": got.Upto, "entry": trashObject(&e)}
		if m.Limit > 0 {
			o["limit"] = m.Limit - got.Moved
		}
		if got.Reason != "" {
			o["reason"] = got.Reason
		}
		return c.ok(o)
	})
}
