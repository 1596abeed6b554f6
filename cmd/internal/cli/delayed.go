package cli

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/cli/printable"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// delayedFlag selects the delayed messages of an exchange in place of a queue.
type delayedFlag struct {
	Delayed *string `placeholder:"EXCHANGE" help:"Select the messages that this exchange delays instead of a queue. An empty name selects the default exchange, which requires an administrator."`
}

// delayedMessages are the delayed messages of one exchange in the management API.
type delayedMessages struct {
	api             *adminapi.Client
	vhost, exchange string
}

// open fails if the command line also names a queue.
func (f *delayedFlag) open(ctx context.Context, t *adminTarget, queue string) (delayedMessages, error) {
	if queue != "" {
		return delayedMessages{}, usageErrorf("--delayed selects an exchange, and cannot be combined with queue %s; "+
			"use --key to select by routing key", queue)
	}
	d := delayedMessages{vhost: t.Vhost, exchange: cmp.Or(*f.Delayed, "amq.default")}
	if d.exchange != "amq.default" {
		t.tag = "management"
	}
	var err error
	d.api, err = t.admin(ctx)
	return d, err
}

func (d delayedMessages) path() string {
	return adminapi.Path("exchanges", d.vhost, d.exchange, "delayed")
}

// explain says what is missing, which the response does not.
func (d delayedMessages) explain(ctx context.Context, err error) error {
	switch {
	case adminapi.Status(err) != http.StatusNotFound:
		return err
	case d.api.Get(ctx, adminapi.Path("exchanges", d.vhost, d.exchange), nil) == nil:
		return fmt.Errorf("the leader's release cannot list or delete the delayed messages of exchange %s; upgrade the cluster", d.exchange)
	}
	return fmt.Errorf("no exchange %s in virtual host %s", d.exchange, d.vhost)
}

// each calls visit for the JSON of up to limit matching messages after the first offset, or for all
// if limit is 0.
func (d delayedMessages) each(ctx context.Context, f *filter, offset, limit uint64, truncate uint32,
	visit func(json.RawMessage) error) error {
	const pageSize = 1000
	query := url.Values{"header": f.Header, "key": {f.filter().Key}, "truncate": {fmt.Sprint(truncate)}}
	for next, shown := uint64(1), uint64(0); next != 0 && (limit == 0 || shown < limit); {
		query.Set("from", fmt.Sprint(next))
		query.Set("offset", fmt.Sprint(offset))
		if query.Set("limit", fmt.Sprint(pageSize)); limit > 0 {
			query.Set("limit", fmt.Sprint(min(limit-shown, pageSize)))
		}
		var page struct {
			Messages      []json.RawMessage
			Next, Skipped uint64
		}
		if err := d.api.Get(ctx, d.path()+"?"+query.Encode(), &page); err != nil {
			return d.explain(ctx, err)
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

// delayedRow is a delayed message in the management API.
type delayedRow struct {
	Sequence   uint64
	Due        time.Time `json:"not_before"`
	RoutingKey string    `json:"routing_key"`
	Bytes      uint64    `json:"payload_bytes"`
	Encoding   string    `json:"payload_encoding"`
	Payload    string
	Properties struct{ Headers map[string]json.RawMessage }
}

// id returns the text of x-delay-id.
func (r *delayedRow) id() (text string) {
	if raw := r.Properties.Headers[client.DelayIDHeader]; json.Unmarshal(raw, &text) != nil {
		return string(raw)
	}
	return text
}

func (d delayedMessages) printTable(ctx context.Context, std Streams, f *filter, offset, limit uint64) error {
	t := newTable(std.Out, "SEQUENCE", "DUE", "KEY", "ID", "BYTES", "BODY")
	err := d.each(ctx, f, offset, limit, 4*previewRunes, func(m json.RawMessage) (err error) {
		var r delayedRow
		if err := json.Unmarshal(m, &r); err != nil {
			return err
		}
		body := []byte(r.Payload)
		if r.Encoding == "base64" {
			body, err = base64.StdEncoding.DecodeString(r.Payload)
		}
		t.row(r.Sequence, r.Due.Format(time.RFC3339), r.RoutingKey, r.id(), r.Bytes, preview(body))
		return err
	})
	if err != nil {
		return err
	}
	return t.flush()
}

func (p *peek) peekDelayed(ctx context.Context, std Streams) error {
	d, err := p.open(ctx, &p.adminTarget, p.Queue)
	switch {
	case err != nil:
		return err
	case !p.JSON:
		return d.printTable(ctx, std, &p.filter, p.Offset, p.Limit)
	}
	return d.each(ctx, &p.filter, p.Offset, p.Limit, p.Truncate, func(m json.RawMessage) error {
		_, err := std.Out.Write(append(printable.JSON(m), '\n'))
		return err
	})
}

// delayedDeletion is one step of deleting delayed messages in the management API.
type delayedDeletion struct {
	Key     string   `json:"key,omitempty"`
	Headers []string `json:"headers,omitempty"`
	DryRun  bool     `json:"dry_run"`
	Limit   uint64   `json:"limit"`
	Next    uint64   `json:"next"`
	Upto    uint64   `json:"upto"`
}

func (c *deleteMessages) deleteDelayed(ctx context.Context, std Streams) error {
	d, err := c.open(ctx, &c.adminTarget, c.Queue)
	if err != nil {
		return err
	}
	step, sample := delayedDeletion{Key: c.filter.filter().Key, Headers: c.Header, DryRun: c.DryRun}, uint64(sampleSize)
	if c.Limit != nil && *c.Limit > 0 {
		step.Limit, sample = *c.Limit, min(sample, *c.Limit)
	}
	var sum client.Tally
	for more := true; more; more = step.Next != 0 {
		var got struct {
			Moved, Kept, Limit, Next, Upto uint64
			Reason                         string
		}
		if err := d.api.Change(ctx, http.MethodPost, d.path()+"/delete", step, &got); err != nil {
			if err = d.explain(ctx, err); sum.Moved > 0 && !c.DryRun {
				err = fmt.Errorf("%w (already deleted %d messages)", err, sum.Moved)
			}
			return err
		}
		if sum.Moved, sum.Kept = sum.Moved+got.Moved, sum.Kept+got.Kept; sum.Reason == "" {
			sum.Reason = got.Reason
		}
		step.Limit, step.Next, step.Upto = got.Limit, got.Next, got.Upto
	}
	action := "deleted"
	if c.DryRun {
		action = "would delete"
	}
	if err := printTally(std, sum, action, "delayed by exchange "+d.exchange); err != nil || !c.DryRun || sum.Moved == 0 {
		return err
	}
	return d.printTable(ctx, std, &c.filter, 0, sample)
}
