package cli

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/fsm"
)

type cursorsCommand struct {
	List   listCursors  `cmd:"" help:"List a stream's cursors (stored reading positions), and how far each is behind."`
	Reset  resetCursor  `cmd:"" help:"Set the position from which a cursor's next consumer reads, creating the cursor if needed. It must have no consumers."`
	Delete deleteCursor `cmd:"" help:"Delete a cursor that has no consumers."`
}

// cursorRow is a cursor in the management API. Times are Unix milliseconds.
type cursorRow struct {
	Name      string `json:"name"`
	Offset    uint64 `json:"offset"`
	Lag       uint64 `json:"lag"`
	Missed    uint64 `json:"missed"`
	Oldest    *int64 `json:"oldest_timestamp"`
	Updated   int64  `json:"updated_timestamp"`
	Consumers int    `json:"consumers"`
}

// streamTarget selects a stream through the management API.
type streamTarget struct {
	adminTarget
	Stream string `arg:"" help:"Stream name."`
}

// call sends a request for the stream's cursors, or for the one that is named.
func (t *streamTarget) call(ctx context.Context, method string, body, result any, cursor ...string) error {
	if t.Stream == "" {
		return usageErrorf("the name of the stream is empty")
	}
	for _, name := range cursor {
		if fsm.CheckCursorName(name).Code != fsm.OK {
			return usageErrorf("cursor %q: a name has 1 to %d bytes, no control characters, and is not . or ..",
				name, fsm.MaxNameBytes)
		}
	}
	api, err := t.admin(ctx)
	if err != nil {
		return err
	}
	path := adminapi.Path(append([]string{"queues", t.Vhost, t.Stream, "cursors"}, cursor...)...)
	send := api.Change
	if method == http.MethodGet {
		send = api.Do
	}
	if err = send(ctx, method, path, body, result); adminapi.Status(err) != http.StatusNotFound {
		return err
	}
	// The response does not always say what is missing.
	switch lookup := api.Get(ctx, adminapi.Path("queues", t.Vhost, t.Stream), nil); {
	case adminapi.Status(lookup) == http.StatusNotFound:
		return fmt.Errorf("no stream %s in virtual host %s", t.Stream, t.Vhost)
	case lookup == nil && method == http.MethodDelete:
		return fmt.Errorf("stream %s has no cursor %s", t.Stream, cursor[0])
	}
	return err
}

type listCursors struct {
	streamTarget
	JSON bool `name:"json" help:"Print JSON instead of a table."`
}

// Run lists the cursors.
func (l *listCursors) Run(ctx context.Context, std Streams) error {
	rows := []cursorRow{}
	if err := l.call(ctx, http.MethodGet, nil, &rows); err != nil {
		return err
	}
	if l.JSON {
		return printJSON(std.Out, rows)
	}
	format := func(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
	t := newTable(std.Out, "NAME", "OFFSET", "LAG", "MISSED", "CONSUMERS", "UPDATED", "OLDEST")
	for _, r := range rows {
		oldest := ""
		if r.Oldest != nil {
			oldest = format(*r.Oldest)
		}
		t.row(r.Name, r.Offset, r.Lag, r.Missed, r.Consumers, format(r.Updated), oldest)
	}
	return t.flush()
}

type resetCursor struct {
	streamTarget
	Cursor   string `arg:"" help:"Cursor name."`
	Position string `arg:"" values:"first,last,next" help:"New position: first, last, next, an offset, an RFC 3339 time, or an age such as 90m."`
}

// Run moves or creates the cursor.
func (r *resetCursor) Run(ctx context.Context, std Streams) error {
	to, err := parsePosition(r.Position)
	if err != nil {
		return usageErrorf("position %q: %v", r.Position, err)
	}
	var row cursorRow
	if err := r.call(ctx, http.MethodPut, map[string]string{"offset": to.text}, &row, r.Cursor); err != nil {
		return err
	}
	return printLine(std.Out, "set cursor %s of stream %s to offset %d: %d messages to read", r.Cursor, r.Stream, row.Offset, row.Lag)
}

type deleteCursor struct {
	streamTarget
	Cursor string `arg:"" help:"Cursor name."`
}

// Run deletes the cursor.
func (d *deleteCursor) Run(ctx context.Context, std Streams) error {
	if err := d.call(ctx, http.MethodDelete, nil, nil, d.Cursor); err != nil {
		return err
	}
	return printLine(std.Out, "deleted cursor %s of stream %s", d.Cursor, d.Stream)
}
