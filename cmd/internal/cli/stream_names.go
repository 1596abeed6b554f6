package cli

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
)

// streamNameKind makes a command for cursors apply to what clients of the stream protocol have stored.
type streamNameKind struct {
	Offsets    bool `xor:"kind" help:"Instead of cursors, use the offsets that consumers of the stream protocol have stored."`
	Publishers bool `xor:"kind" help:"Instead of cursors, use the names by which publishers of the stream protocol are deduplicated."`
}

// noun returns "offset", "publisher", or "" for cursors. Its plural ends the API's path.
func (k streamNameKind) noun() string {
	switch {
	case k.Offsets:
		return "offset"
	case k.Publishers:
		return "publisher"
	}
	return ""
}

// streamNameRow is a stored offset or a publisher in the management API.
type streamNameRow struct {
	Name     string  `json:"name"`
	Escaped  string  `json:"escaped_name"`
	Offset   *uint64 `json:"offset,omitempty"`
	Lag      *uint64 `json:"lag,omitempty"`
	Missed   *uint64 `json:"missed,omitempty"`
	Sequence *uint64 `json:"sequence,omitempty"`
	Updated  int64   `json:"updated_timestamp"`
}

func (l *listCursors) listNames(ctx context.Context, std Streams) error {
	rows := []streamNameRow{}
	if err := l.send(ctx, http.MethodGet, "/"+l.noun()+"s", nil, &rows, ""); err != nil {
		return err
	}
	if l.JSON {
		return printJSON(std.Out, rows)
	}
	headings := []string{"NAME", "SEQUENCE", "UPDATED"}
	if l.Offsets {
		headings = []string{"NAME", "OFFSET", "LAG", "MISSED", "UPDATED"}
	}
	t := newTable(std.Out, headings...)
	for _, r := range rows {
		cells := []any{r.Name}
		if exact, err := url.QueryUnescape(r.Escaped); err == nil {
			cells[0] = exact
		}
		for _, number := range []*uint64{r.Sequence, r.Offset, r.Lag, r.Missed} {
			if number != nil {
				cells = append(cells, *number)
			}
		}
		t.row(append(cells, formatMillis(r.Updated))...)
	}
	return t.flush()
}

func (d *deleteCursor) deleteName(ctx context.Context, std Streams) error {
	what := fmt.Sprintf("%s %q", d.noun(), d.Cursor)
	if err := d.send(ctx, http.MethodDelete, "/"+d.noun()+"s?name="+url.QueryEscape(d.Cursor), nil, nil, what); err != nil {
		return err
	}
	return printLine(std.Out, "deleted %s of stream %s", what, d.Stream)
}
