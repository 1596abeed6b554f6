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
	To    string  `nonempty:"" placeholder:"QUEUE" help:"Restore the messages to this queue instead of the one that they have left."`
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

	Reason string      `json:"reason,omitempty"`
	Entry  *trashEntry `json:"entry,omitempty"`
}

// restore restores that many messages of an entry, and returns how many it has. It counts by the entry's
// own total, which includes the steps whose responses were lost.
func (r *restoreTrash) restore(ctx context.Context, std Streams, e *trashEntry, wanted uint64) (n uint64, _ error) {
	step, now, reason, shown := trashStep{To: r.To, Next: 1}, *e, "", time.Now()
	for lost := 0; step.Next != 0 && n < wanted; {
		var got trashStep
		step.Limit = wanted - n
		err := r.api.Change(ctx, http.MethodPost, r.path(e, "restore"), step, &got)
		if err == nil {
			now, reason = *got.Entry, cmp.Or(got.Reason, reason)
			step.Next, step.Upto = got.Next, got.Upto
		} else if errors.Is(err, adminapi.ErrMayHaveChanged) && lost < maxLostSteps {
			err = r.api.Get(ctx, r.path(e), &now)
			lost++
		}
		if err != nil {
			return r.explain(ctx, e, n, err)
		}
		if now.Restored-e.Restored > n {
			n, lost = now.Restored-e.Restored, 0
		}
		if time.Since(shown) >= progressInterval && n < wanted {
			shown = time.Now()
			_ = printLine(std.Err, "restored %d messages to queue %s so far", n, r.To)
		}
	}
	switch {
	case n >= wanted && reason == "":
		return n, nil
	case now.Messages == 0:
		return n, fmt.Errorf("%d messages of entry %d were removed before they were restored", wanted-min(n, wanted), e.ID)
	case strings.HasPrefix(reason, "QUEUE_FULL"):
		reason += "; repeat the command when it has capacity, or choose another queue with --to"
	}
	return n, fmt.Errorf("%d messages remain in entry %d: %s", now.Messages, e.ID, cmp.Or(reason, "repeat the command"))
}

// explain returns the count and the error of a restore that has failed after n messages.
func (r *restoreTrash) explain(ctx context.Context, e *trashEntry, n uint64, err error) (uint64, error) {
	if adminapi.Status(err) != http.StatusNotFound {
		if n > 0 || errors.Is(err, adminapi.ErrMayHaveChanged) {
			err = fmt.Errorf("%w; no message was lost or duplicated, and the others are still in entry %d", err, e.ID)
		}
		return n, err
	}
	var now trashEntry
	if failure := r.api.Get(ctx, r.path(e), &now); adminapi.Status(failure) == http.StatusNotFound {
		return n, fmt.Errorf("entry %d has ended or was deleted during the restore, so up to %d of its messages are lost", e.ID, e.Messages-n)
	} else if failure != nil {
		return n, err
	}
	return now.Restored - e.Restored, fmt.Errorf("virtual host %s has no queue %s: declare it, or choose a queue with --to; "+
		"the arguments of queue %s were %s", r.Vhost, r.To, e.Queue, e.Arguments)
}
