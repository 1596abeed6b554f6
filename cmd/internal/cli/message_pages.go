package cli

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"time"

	"github.com/warrenmq/warren/cmd/internal/cli/printable"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// messagePages selects, from a route that lists messages, up to limit matching ones after the first offset,
// or all if limit is 0.
type messagePages struct {
	api           *adminapi.Client
	path          string
	filter        *filter
	offset, limit uint64
}

// each calls visit for the JSON of each message.
func (p messagePages) each(ctx context.Context, truncate uint32, visit func(json.RawMessage) error) error {
	const pageSize = 1000
	f, offset, limit := p.filter, p.offset, p.limit
	query := url.Values{"header": f.Header, "key": {f.filter().Key}, "truncate": {fmt.Sprint(truncate)}}
	for next, shown := uint64(1), uint64(0); next != 0 && (limit == 0 || shown < limit); {
		query.Set("from", fmt.Sprint(next))
		query.Set("offset", fmt.Sprint(offset))
		query.Set("limit", fmt.Sprint(pageSize))
		if limit > 0 {
			query.Set("limit", fmt.Sprint(min(limit-shown, pageSize)))
		}
		var page struct {
			Messages      []json.RawMessage
			Next, Skipped uint64
		}
		if err := p.api.Get(ctx, p.path+"?"+query.Encode(), &page); err != nil {
			return err
		}
		for _, m := range page.Messages {
			if err := visit(m); err != nil {
				return err
			}
		}
		next, offset, shown = page.Next, offset-page.Skipped, shown+uint64(len(page.Messages))
	}
	return nil
}

func (p messagePages) printJSON(ctx context.Context, out io.Writer, truncate uint32) error {
	return p.each(ctx, truncate, func(m json.RawMessage) error {
		_, err := out.Write(append(printable.JSON(m), '\n'))
		return err
	})
}

// eachRow calls visit for each message, with the start of its body.
func (p messagePages) eachRow(ctx context.Context, visit func(r *messageRow, body []byte)) error {
	return p.each(ctx, 4*previewRunes, func(m json.RawMessage) (err error) {
		var r messageRow
		if err := json.Unmarshal(m, &r); err != nil {
			return err
		}
		body := []byte(r.Payload)
		if r.Encoding == "base64" {
			body, err = base64.StdEncoding.DecodeString(r.Payload)
		}
		visit(&r, body)
		return err
	})
}

// messageRow is a delayed or trashed message in the management API.
type messageRow struct {
	Sequence   uint64
	Exchange   string
	Deliveries uint32    `json:"delivery_count"`
	Due        time.Time `json:"not_before"`
	RoutingKey string    `json:"routing_key"`
	Bytes      uint64    `json:"payload_bytes"`
	Encoding   string    `json:"payload_encoding"`
	Payload    string
	Properties struct{ Headers map[string]json.RawMessage }
}
