package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// maxLostSteps is how many steps of a restore in a row may lose their responses without making progress.
const maxLostSteps = 5

type restoreTrash struct {
	trashTarget
	ID    *uint64 `name:"id" xor:"entries" placeholder:"ID" help:"ID of the entry. It or --all is required if the queue has several."`
	All   bool    `xor:"entries" help:"Restore all entries of the queue, oldest first."`
	To    string  `nonempty:"" placeholder:"QUEUE" help:"Restore the messages to this queue instead of the one that they have left. It is required if they have left an exchange or an MQTT session."`
	Limit *uint64 `placeholder:"N" help:"Restore at most N messages, and leave the others in the trash."`
}

// Run restores entries, and fails unless all of their messages, up to the limit, have reached the queue.
func (r *restoreTrash) Run(ctx context.Context, std Streams) error {
	limit := uint64(math.MaxUint64)
	if r.Limit != nil {
		limit = *r.Limit
	}
	if limit == 0 {
		return usageErrorf("--limit 0 would restore nothing: give a positive number, or omit the flag")
	}
	if r.All && r.Queue == "" {
		return usageErrorf("--all requires the name of a queue")
	}
	list, err := r.choose(ctx, std, r.ID, r.All, "--id or --all")
	if err != nil {
		return err
	}
	for _, e := range list {
		if r.To == "" && e.source() != "queue" {
			return usageErrorf("the messages of entry %d have left %s: choose a queue for them with --to", e.ID, e.origin())
		}
	}
	r.To = cmp.Or(r.To, list[0].Queue)
	var total uint64
	for _, e := range list {
		if err != nil || total >= limit {
			break
		}
		var n uint64
		n, err = r.restore(ctx, std, e, min(e.Messages, limit-total))
		total += n
		if n > 0 && (e.Reason == "deleted" || e.Reason == "auto_deleted") {
			warn(std.Err, "the entry includes the unacknowledged messages of the deleted queue, so consumers may have finished some")
		}
	}
	if err != nil && total == 0 {
		return err
	}
	return cmp.Or(printLine(std.Out, "restored %d messages to queue %s", total, r.To), err)
}

// trashStep is a step of a restore in the management API, and its response.
type trashStep struct {
	To    string `json:"to"`
	Limit uint64 `json:"limit"`
	Next  uint64 `json:"next"`
	Upto  uint64 `json:"upto"`

	Restored uint64      `json:"restored,omitempty"`
	Reason   string      `json:"reason,omitempty"`
	Entry    *trashEntry `json:"entry,omitempty"`
}

// restoreTally divides the growth of an entry's total of restored messages between this command and others.
type restoreTally struct {
	entry       trashEntry // as last read
	own, others uint64
	guessed     uint64 // the part of own that no response has confirmed
	unanswered  bool   // a step since the last response has failed, and may have restored messages
}

// record takes the entry as it is now, and the count of the step that returned it, if any. It attributes
// any further growth to an unanswered step.
func (t *restoreTally) record(now trashEntry, restored uint64) {
	rest := now.Restored - min(t.entry.Restored+restored, now.Restored)
	if t.entry, t.own = now, t.own+restored; t.unanswered {
		t.own, t.guessed = t.own+rest, t.guessed+rest
	} else {
		t.others += rest
	}
}

func (t *restoreTally) warnOfOthers(std Streams) {
	if t.others == 0 {
		return
	}
	warn(std.Err, fmt.Sprintf("another command restored %d messages of entry %d meanwhile", t.others, t.entry.ID))
	if t.guessed > 0 {
		warn(std.Err, fmt.Sprintf("a response was lost, so up to %d of the messages counted here may be the other command's", t.guessed))
	}
}

// restore restores that many messages of an entry, and returns how many its own steps have restored.
func (r *restoreTrash) restore(ctx context.Context, std Streams, e *trashEntry, wanted uint64) (uint64, error) {
	step, tally, reason, shown := trashStep{To: r.To, Next: 1}, &restoreTally{entry: *e}, "", time.Now()
	defer tally.warnOfOthers(std)
	for lost := 0; step.Next != 0 && tally.own < wanted; {
		var got trashStep
		before := tally.own
		step.Limit = wanted - before
		err := r.api.Change(ctx, http.MethodPost, r.path(e, "restore"), step, &got)
		if err == nil {
			tally.record(*got.Entry, got.Restored)
			tally.unanswered, reason = false, cmp.Or(got.Reason, reason)
			step.Next, step.Upto = got.Next, got.Upto
		} else if errors.Is(err, adminapi.ErrMayHaveChanged) && lost < maxLostSteps {
			err = r.recount(ctx, tally)
			lost++
		}
		if err != nil {
			err = r.explain(ctx, e, tally, err)
			return tally.own, err
		}
		if tally.own > before {
			lost = 0
		}
		if time.Since(shown) >= progressInterval && tally.own < wanted {
			shown = time.Now()
			_ = printLine(std.Err, "restored %d messages to queue %s so far", tally.own, r.To)
		}
	}
	n, all, left := tally.own, tally.own+tally.others, tally.entry.Messages
	switch {
	case n >= wanted && reason == "", left == 0 && all >= wanted:
		return n, nil
	case left == 0:
		return n, fmt.Errorf("%d messages of entry %d were removed before they were restored", wanted-all, e.ID)
	case strings.HasPrefix(reason, "QUEUE_FULL"):
		reason += "; repeat the command when it has capacity, or choose another queue with --to"
	}
	return n, fmt.Errorf("%d messages remain in entry %d: %s", left, e.ID, cmp.Or(reason, "repeat the command"))
}

// recount reads the entry after a step has failed.
func (r *restoreTrash) recount(ctx context.Context, tally *restoreTally) error {
	var now trashEntry
	tally.unanswered = true
	err := r.api.Get(ctx, r.path(&tally.entry), &now)
	if err == nil {
		tally.record(now, 0)
	}
	return err
}

// explain returns the error of a restore that has failed.
func (r *restoreTrash) explain(ctx context.Context, e *trashEntry, tally *restoreTally, err error) error {
	if adminapi.Status(err) != http.StatusNotFound {
		if tally.own > 0 || errors.Is(err, adminapi.ErrMayHaveChanged) {
			err = fmt.Errorf("%w; no message was lost or duplicated, and the others are still in entry %d", err, e.ID)
		}
		return err
	}
	if failure := r.recount(ctx, tally); adminapi.Status(failure) == http.StatusNotFound {
		return fmt.Errorf("entry %d has ended or was deleted during the restore, so up to %d of its messages are lost",
			e.ID, tally.entry.Messages)
	} else if failure != nil {
		return err
	}
	err = fmt.Errorf("virtual host %s has no queue %s: declare it, or choose a queue with --to", r.Vhost, r.To)
	if e.source() == "queue" {
		err = fmt.Errorf("%w; the arguments of queue %s were %s", err, e.Queue, e.Arguments)
	}
	return err
}
