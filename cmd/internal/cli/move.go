package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

const (
	sampleSize       = 10          // messages shown by a dry run
	progressInterval = time.Second // time between progress lines
)

// moveFlags holds the flags shared by move, redrive and delete messages.
type moveFlags struct {
	Limit  *uint64 `placeholder:"N" help:"Process at most N messages (default: all that are queued at the start)."`
	DryRun bool    `help:"Count the matching messages and show a sample without changing anything."`
}

// Validate is Kong's hook. A script that computes a limit of 0 does not mean every message.
func (m *moveFlags) Validate() error {
	if m.Limit != nil && *m.Limit == 0 {
		return errors.New("--limit 0 would select nothing: give a positive number, or omit the flag")
	}
	return nil
}

// checkSkipped fails if selected messages were skipped, unless others have made up the limit.
func (m *moveFlags) checkSkipped(t client.Tally, verb string) error {
	if m.DryRun || t.Held+t.Kept == 0 || m.Limit != nil && t.Moved >= *m.Limit {
		return nil
	}
	return fmt.Errorf("%d selected messages were not %sd", t.Held+t.Kept, verb)
}

// run moves or deletes messages, reports progress on standard error and prints a summary. verb is
// "move" or "delete", and route names the source and destination for the summary.
func (m *moveFlags) run(ctx context.Context, std Streams, at *target, want client.Move, verb, route string) error {
	want.DryRun = m.DryRun
	if m.Limit != nil {
		want.Limit = *m.Limit
	}
	return at.withConnection(ctx, func(conn *client.Connection) error {
		steps, touch, stop := at.idleTimeout(ctx)
		defer stop()
		shown := time.Now()
		sum, err := conn.Move(steps, want, func(t client.Tally) {
			touch()
			if !m.DryRun && time.Since(shown) >= progressInterval {
				shown = time.Now()
				_ = printLine(std.Err, "%sd %d messages %s so far", verb, t.Moved, route)
			}
		})
		if err != nil {
			if err = at.explain(err); sum.Moved > 0 && !m.DryRun {
				err = fmt.Errorf("%w (already %sd %d messages %s; none was lost or duplicated)", err, verb, sum.Moved, route)
			}
			return err
		}
		action := verb + "d"
		if m.DryRun {
			action = "would " + verb
		}
		if err := printTally(std, sum, action, route); err != nil {
			return err
		}
		if sum.Scheduled > 0 {
			warn(std.Err, fmt.Sprintf("%d scheduled messages remain in queue %s; move and delete messages select them with --scheduled",
				sum.Scheduled, want.Queue))
		}
		if strings.HasPrefix(sum.Reason, "QUEUE_FULL") { // as for publish, a refusal is a failure
			remedy := "repeat the command when it has capacity"
			if strings.HasSuffix(sum.Reason, "would drop messages") {
				remedy += ", or add --evict to let it drop messages"
			}
			return fmt.Errorf("a destination is full, so messages remain in queue %s; %s", want.Queue, remedy)
		}
		if !m.DryRun || sum.Matched == 0 || want.Target == native.MoveCorruptToNowhere { // there is no content to show
			return m.checkSkipped(sum, verb)
		}
		t := newPeekTable(std)
		limit := uint64(sampleSize)
		if want.Limit > 0 {
			limit = min(limit, want.Limit)
		}
		if err := conn.Peek(steps, want.Queue, client.Peek{Limit: limit, Truncate: 4 * previewRunes, Filter: want.Filter}, func(p *client.Peeked) error {
			t.message(p)
			return nil
		}); err != nil {
			return at.explain(err)
		}
		return t.flush()
	})
}

func printTally(std Streams, t client.Tally, action, route string) error {
	if t.Incomplete {
		warn(std.Err, "the connection was interrupted; the command has finished, but its count may be too low")
	}
	line := fmt.Sprintf("%s %d messages %s", action, t.Moved, route)
	if t.Held > 0 {
		line += fmt.Sprintf("; skipped %d unacknowledged", t.Held)
	}
	if reason, corrupt := strings.CutPrefix(t.Reason, "INTERNAL_ERROR - "); corrupt {
		line += fmt.Sprintf("; skipped %d: %s", t.Kept, reason)
	} else if t.Kept > 0 {
		line += fmt.Sprintf("; skipped %d unroutable: %s", t.Kept, t.Reason)
	}
	return printLine(std.Out, "%s", line)
}

// evictFlag is shared by move and redrive.
type evictFlag struct {
	Evict bool `help:"Let a full destination drop its oldest messages, instead of stopping at its length limit."`
}

type move struct {
	adminTarget
	moveFlags
	evictFlag
	filter
	scheduledFlag
	Queue      string  `arg:"" help:"Source queue name."`
	To         string  `xor:"to" placeholder:"QUEUE" help:"Move the messages to this queue."`
	ToExchange *string `xor:"to" placeholder:"EXCHANGE" help:"Publish the messages to this exchange; an empty name selects the default exchange."`
	ToKey      string  `placeholder:"KEY" help:"Routing key for --to-exchange."`
}

// Run moves messages.
func (m *move) Run(ctx context.Context, std Streams) error {
	want := client.Move{Queue: m.Queue, Target: native.MoveToQueue, To: m.To, Key: m.ToKey, Filter: m.filter.filter(), Evict: m.Evict}
	to := "queue " + m.To
	switch {
	case m.Scheduled && m.To == "":
		return usageErrorf("--scheduled requires --to, because scheduled messages are not routed again")
	case m.ToExchange != nil:
		want.Target, want.To = native.MoveToExchange, *m.ToExchange
		to = fmt.Sprintf("exchange %s with key %q", exchangeLabel(want.To), m.ToKey)
	case m.To == "":
		return usageErrorf("move requires --to or --to-exchange")
	case m.ToKey != "":
		return usageErrorf("--to-key %s: requires --to-exchange", m.ToKey)
	case m.Scheduled:
		d, err := new(delayedFlag).open(ctx, &m.adminTarget, m.Queue)
		if err != nil {
			return err
		}
		return d.move(ctx, std, &m.moveFlags, &m.filter, m.To, m.Evict)
	}
	return m.run(ctx, std, &m.target, want, "move", fmt.Sprintf("from queue %s to %s", m.Queue, to))
}

type redrive struct {
	target
	moveFlags
	evictFlag
	filter
	Queue    string `arg:"" help:"Dead-letter queue name."`
	To       string `xor:"to" nonempty:"" placeholder:"QUEUE" help:"Move the dead letters to this queue instead of their original queues."`
	Original bool   `xor:"to" help:"Republish each message with its original exchange and routing key. Other queues may receive duplicates."`
}

// Run moves dead letters back. The messages regain their original exchange and routing key, and
// keep their x-death headers.
func (r *redrive) Run(ctx context.Context, std Streams) error {
	want := client.Move{Queue: r.Queue, Target: native.MoveToFirstQueue, Restore: true, Filter: r.filter.filter(), Evict: r.Evict}
	to := "their original queues"
	switch {
	case r.To != "":
		want.Target, want.To, to = native.MoveToQueue, r.To, "queue "+r.To
	case r.Original:
		want.Target, to = native.MoveToFirstExchange, "their original exchanges"
	}
	return r.run(ctx, std, &r.target, want, "move", fmt.Sprintf("from queue %s to %s", r.Queue, to))
}

type deleteMessages struct {
	adminTarget
	moveFlags
	filter
	delayedFlag
	scheduledFlag
	Queue   string `arg:"" optional:"" help:"Queue name. Required unless --delayed or --corrupt is given."`
	Corrupt bool   `help:"Delete only the messages that are corrupt on disk and that no node can repair. Without a queue, search the whole virtual host."`
	All     bool   `help:"Allow deleting every message. Required unless --header, --key, --limit or --corrupt is given."`
}

// Run deletes messages.
func (d *deleteMessages) Run(ctx context.Context, std Streams) error {
	if d.Key != nil && *d.Key == "" && !d.All {
		return usageErrorf("--key is empty and would match every message: give a pattern, or omit the flag")
	}
	if d.Corrupt {
		return d.deleteCorrupt(ctx, std)
	}
	if d.Queue == "" && d.Delayed == nil {
		return usageErrorf("delete messages requires a queue name or --corrupt")
	}
	if len(d.Header) == 0 && d.Key == nil && d.Limit == nil && !d.All {
		return usageErrorf("delete messages requires --header, --key, --limit or --all")
	}
	if d.Delayed != nil || d.Scheduled {
		waiting, err := d.open(ctx, &d.adminTarget, d.Queue)
		if err != nil {
			return err
		}
		return waiting.move(ctx, std, &d.moveFlags, &d.filter, "", false)
	}
	return d.run(ctx, std, &d.target, client.Move{Queue: d.Queue, Target: native.MoveToNowhere, Filter: d.filter.filter()},
		"delete", "from queue "+d.Queue)
}

func (d *deleteMessages) deleteCorrupt(ctx context.Context, std Streams) error {
	if len(d.Header) > 0 || d.Key != nil {
		return usageErrorf("--corrupt cannot be combined with --header or --key")
	}
	if d.Delayed != nil {
		return usageErrorf("--corrupt cannot be combined with --delayed; without a queue, it also searches delayed messages")
	}
	if d.Scheduled {
		return usageErrorf("--corrupt cannot be combined with --scheduled; it also searches a queue's scheduled messages")
	}
	from := "queue " + d.Queue
	if d.Queue == "" {
		from = "the virtual host"
	}
	return d.run(ctx, std, &d.target, client.Move{Queue: d.Queue, Target: native.MoveCorruptToNowhere},
		"delete", "with corrupt content from "+from)
}
