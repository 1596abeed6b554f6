package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// delayedFlag selects the delayed messages of an exchange in place of a queue.
type delayedFlag struct {
	Delayed *string `xor:"waiting" placeholder:"EXCHANGE" help:"Instead of a queue, select the delayed and scheduled messages that were published to this exchange. An empty name selects the default exchange, which requires an administrator."`
}

// scheduledFlag selects the scheduled messages of a queue in place of its ordinary ones.
type scheduledFlag struct {
	Scheduled bool `xor:"waiting" help:"Select the queue's scheduled messages, which are not due yet, instead of its other messages."`
}

// delayedMessages are the delayed messages of one exchange, or the scheduled ones of one queue, in the
// management API.
type delayedMessages struct {
	api         *adminapi.Client
	vhost, name string
	kind        string // "exchange" or "queue"
	adjective   string // "delayed" or "scheduled"
}

// open returns what --delayed selects, or else the scheduled messages of the queue.
func (f *delayedFlag) open(ctx context.Context, t *adminTarget, queue string) (d delayedMessages, err error) {
	d = delayedMessages{vhost: t.Vhost, name: queue, kind: "queue", adjective: "scheduled"}
	switch {
	case f.Delayed == nil && queue == "":
		return d, usageErrorf("--scheduled requires a queue name")
	case f.Delayed != nil && queue != "":
		return d, usageErrorf("--delayed selects an exchange, and cannot be combined with queue %s; "+
			"use --key to select by routing key, or --scheduled for the queue's own messages", queue)
	case f.Delayed != nil:
		d.name, d.kind, d.adjective = cmp.Or(*f.Delayed, "amq.default"), "exchange", "delayed"
	}
	if d.name != "amq.default" {
		t.tag = "management"
	}
	d.api, err = t.admin(ctx)
	return d, err
}

func (d delayedMessages) path() string {
	return adminapi.Path(d.kind+"s", d.vhost, d.name, d.adjective)
}

// explain says what is missing, which the response does not.
func (d delayedMessages) explain(ctx context.Context, err error) error {
	switch {
	case adminapi.Status(err) != http.StatusNotFound:
		return err
	case d.api.Get(ctx, adminapi.Path(d.kind+"s", d.vhost, d.name), nil) != nil:
		return fmt.Errorf("no %s %s in virtual host %s", d.kind, d.name, d.vhost)
	case d.api.Get(ctx, d.path()+"?limit=1", nil) == nil: // the destination is missing
		return err
	}
	return fmt.Errorf("the leader's release cannot list or delete the %s messages of %s %s; upgrade the cluster", d.adjective, d.kind, d.name)
}

// id returns the text of x-delay-id.
func (r *messageRow) id() (text string) {
	if raw := r.Properties.Headers[client.DelayIDHeader]; json.Unmarshal(raw, &text) != nil {
		return string(raw)
	}
	return text
}

func (d delayedMessages) printTable(ctx context.Context, std Streams, f *filter, offset, limit uint64) error {
	first := 0
	if d.kind == "queue" { // the sequences of scheduled messages are opaque
		first = 1
	}
	t := newTable(std.Out, []string{"SEQUENCE", "DUE", "KEY", "ID", "BYTES", "BODY"}[first:]...)
	err := messagePages{d.api, d.path(), f, offset, limit}.eachRow(ctx, func(r *messageRow, body []byte) {
		t.row([]any{r.Sequence, r.Due.Format(time.RFC3339), r.RoutingKey, r.id(), r.Bytes, preview(body)}[first:]...)
	})
	if err != nil {
		return d.explain(ctx, err)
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
	return d.explain(ctx, messagePages{d.api, d.path(), &p.filter, p.Offset, p.Limit}.printJSON(ctx, std.Out, p.Truncate))
}

// delayedStep is one step of moving or deleting such messages in the management API.
type delayedStep struct {
	Target  string   `json:"target,omitempty"`
	To      string   `json:"to,omitempty"`
	Key     string   `json:"key,omitempty"`
	Headers []string `json:"headers,omitempty"`
	DryRun  bool     `json:"dry_run"`
	Evict   bool     `json:"evict,omitempty"`
	Limit   uint64   `json:"limit"`
	Next    uint64   `json:"next"`
	Upto    uint64   `json:"upto"`
}

// move moves the selected messages to a queue, or deletes them if to is "".
func (d delayedMessages) move(ctx context.Context, std Streams, flags *moveFlags, f *filter, to string, evict bool) error {
	step, sample := delayedStep{Key: f.filter().Key, Headers: f.Header, DryRun: flags.DryRun, Evict: evict}, uint64(sampleSize)
	if flags.Limit != nil {
		step.Limit, sample = *flags.Limit, min(sample, *flags.Limit)
	}
	path, verb, route := d.path()+"/move", "delete", "scheduled in queue "+d.name
	switch {
	case d.kind == "exchange":
		path, route = d.path()+"/delete", "delayed by exchange "+d.name
	case to == "":
		step.Target = "nowhere"
	default:
		step.Target, step.To, verb, route = "queue", to, "move", route+" to queue "+to
	}
	sum, err := d.repeat(ctx, path, step)
	if adminapi.Status(err) == http.StatusNotFound {
		err = fmt.Errorf("no queue %s in virtual host %s", to, d.vhost)
	}
	if err != nil {
		if sum.Moved > 0 && !flags.DryRun {
			err = fmt.Errorf("%w (already %sd %d messages)", err, verb, sum.Moved)
		}
		return err
	}
	action := verb + "d"
	if flags.DryRun {
		action = "would " + verb
	}
	if sum.Kept > 0 && !strings.HasPrefix(sum.Reason, "INTERNAL_ERROR") {
		if strings.HasSuffix(sum.Reason, "would drop messages") {
			sum.Reason += "; raise its limit, or add --evict"
		}
		return cmp.Or(printLine(std.Out, "%s %d messages %s", action, sum.Moved, route),
			fmt.Errorf("skipped %d messages: %s", sum.Kept, sum.Reason))
	}
	if err := printTally(std, sum, action, route); err != nil || !flags.DryRun || sum.Moved == 0 {
		return cmp.Or(err, flags.checkSkipped(sum, verb))
	}
	return d.printTable(ctx, std, f, 0, sample)
}

// repeat posts a step until no message is left.
func (d delayedMessages) repeat(ctx context.Context, path string, step delayedStep) (sum client.Tally, _ error) {
	for more := true; more; more = step.Next != 0 {
		var got struct {
			Moved, Kept, Limit, Next, Upto uint64
			Reason                         string
		}
		if err := d.api.Change(ctx, http.MethodPost, path, step, &got); err != nil {
			return sum, d.explain(ctx, err)
		}
		sum.Moved, sum.Kept, sum.Reason = sum.Moved+got.Moved, sum.Kept+got.Kept, cmp.Or(sum.Reason, got.Reason)
		step.Limit, step.Next, step.Upto = got.Limit, got.Next, got.Upto
	}
	return sum, nil
}

// scheduledCount returns the element of a list of counts for a queue's scheduled messages, if it has any.
func scheduledCount(n uint64) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprint(n, " scheduled, ")
}
