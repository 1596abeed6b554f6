package cli

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/fsm"
)

type cursorsCommand struct {
	List   listCursors  `cmd:"" help:"List a stream's cursors (stored reading positions), and how far each is behind. Also lists the offsets and publishers of the stream protocol."`
	Reset  resetCursor  `cmd:"" help:"Set the position from which a cursor's next consumer reads, creating the cursor if needed. It must have no consumers."`
	Delete deleteCursor `cmd:"" help:"Delete a cursor that has no consumers, or a stored offset or a publisher's name of the stream protocol."`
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
	path, what := "/cursors", ""
	for _, name := range cursor {
		if fsm.CheckCursorName(name).Code != fsm.OK {
			return usageErrorf("cursor %q: a name has 1 to %d bytes, no control characters, and is not . or ..",
				name, fsm.MaxNameBytes)
		}
		path, what = path+"/"+url.PathEscape(name), "cursor "+name
	}
	return t.send(ctx, method, path, body, result, what)
}

// send sends a request for a path below the stream's. what names the object of a DELETE.
func (t *streamTarget) send(ctx context.Context, method, path string, body, result any, what string) error {
	if t.Stream == "" {
		return usageErrorf("the name of the stream is empty")
	}
	api, err := t.admin(ctx)
	if err != nil {
		return err
	}
	stream := adminapi.Path("queues", t.Vhost, t.Stream)
	send := api.Change
	if method == http.MethodGet {
		send = api.Do
	}
	if err = send(ctx, method, stream+path, body, result); adminapi.Status(err) != http.StatusNotFound {
		return err
	}
	// The response does not always say what is missing.
	switch lookup := api.Get(ctx, stream, nil); {
	case adminapi.Status(lookup) == http.StatusNotFound:
		return fmt.Errorf("no stream %s in virtual host %s", t.Stream, t.Vhost)
	case lookup == nil && method == http.MethodDelete:
		return fmt.Errorf("stream %s has no %s", t.Stream, what)
	}
	return err
}

type listCursors struct {
	streamTarget
	streamNameKind
	JSON bool `name:"json" help:"Print JSON instead of a table."`
}

// Run lists the cursors.
func (l *listCursors) Run(ctx context.Context, std Streams) error {
	if l.noun() != "" {
		return l.listNames(ctx, std)
	}
	rows := []cursorRow{}
	if err := l.call(ctx, http.MethodGet, nil, &rows); err != nil {
		return err
	}
	if l.JSON {
		return printJSON(std.Out, rows)
	}
	t := newTable(std.Out, "NAME", "OFFSET", "LAG", "MISSED", "CONSUMERS", "UPDATED", "OLDEST")
	for _, r := range rows {
		oldest := ""
		if r.Oldest != nil {
			oldest = formatMillis(*r.Oldest)
		}
		t.row(r.Name, r.Offset, r.Lag, r.Missed, r.Consumers, formatMillis(r.Updated), oldest)
	}
	return t.flush()
}

func formatMillis(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }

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
	streamNameKind
	Cursor string `arg:"" help:"Name of the cursor, the offset or the publisher."`
}

// Run deletes the cursor.
func (d *deleteCursor) Run(ctx context.Context, std Streams) error {
	if d.noun() != "" {
		return d.deleteName(ctx, std)
	}
	if err := d.call(ctx, http.MethodDelete, nil, nil, d.Cursor); err != nil {
		return err
	}
	return printLine(std.Out, "deleted cursor %s of stream %s", d.Cursor, d.Stream)
}
