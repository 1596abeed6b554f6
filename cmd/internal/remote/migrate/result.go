package migrate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// Result is the outcome of a migration.
type Result struct {
	Definitions map[string]adminapi.Counts `json:"definitions"` // by section
	// Queues lists the source's queues that had or have messages, or could not be counted.
	Queues      []QueueResult `json:"queues"`
	Delayed     []Delayed     `json:"delayed,omitempty"`
	Moved       int64         `json:"moved"`
	Left        int64         `json:"left"`     // at the source, including delayed, excluding Excluded
	Excluded    int64         `json:"excluded"` // messages in queues that are not migrated
	Missing     int64         `json:"missing"`  // see QueueResult
	Warnings    []Finding     `json:"warnings,omitempty"`
	Interrupted bool          `json:"interrupted"`
	// NotCopied names the definitions and cursors that should have been copied, and were not.
	NotCopied []string `json:"not_copied,omitempty"`
	// Complete is true if both sides were counted, no message is left, excluded or missing, and
	// NotCopied is empty.
	Complete bool `json:"complete"`
}

// QueueResult counts the messages of one queue on both sides.
type QueueResult struct {
	Vhost    string `json:"vhost"`
	Name     string `json:"name"`
	Before   int64  `json:"source_before"` // ready at the start
	Moved    int64  `json:"moved"`
	Left     int64  `json:"source_after"`
	InWarren int64  `json:"warren_after"`
	// Stream is true if the messages were copied. Before and Left then count the offsets still to copy.
	Stream   bool   `json:"stream,omitempty"`
	Excluded bool   `json:"excluded,omitempty"` // the queue is not migrated
	Reason   string `json:"reason,omitempty"`   // why messages are left
	// Missing counts the messages that have left the source and are not known to be in Warren, or
	// the offsets of a stream that Warren lacks. It is a lower bound while the source has publishers.
	Missing       int64  `json:"missing,omitempty"`
	MissingReason string `json:"missing_reason,omitempty"`
}

// result sums up the last scan. counted is false if that scan is out of date.
func (t *transfer) result(counted bool) *Result {
	settled := t.settled()
	r := &Result{Queues: []QueueResult{}, Delayed: t.delayed, Complete: counted && settled && len(t.delayed) == 0}
	var warnings findings
	for _, k := range t.tasks {
		q := k.result(settled)
		if counted {
			k.compare(&q, !t.from.isWarren())
		}
		r.Missing += q.Missing
		r.Moved += q.Moved
		r.Left += q.Left
		r.Complete = r.Complete && q.Reason == "" && q.Missing == 0
		if q.Before+q.Moved+q.Missing > 0 || q.Reason != "" {
			r.Queues = append(r.Queues, q)
		}
		if k.depth.consumers > 0 {
			warnings.add("These queues still have consumers at the source.", k.from.String())
		}
		if k.shifted {
			warnings.add(offsetsShifted, k.from.String())
		}
		if k.overtaken > 0 {
			warnings.add(copyOvertaken, k.from.String())
		}
		if k.to == nil && q.Moved > 0 {
			warnings.add("These queues were deleted in Warren after messages had been moved to them.", k.from.String())
		}
		if k.listed && k.from.Messages == nil && !q.Stream {
			warnings.add("The source has no statistics for some queues, so their unacknowledged messages " +
				"are not counted. Run the command again once all its clients have disconnected.")
		}
	}
	t.warnOfFederation(&warnings)
	for _, q := range t.excluded {
		if n := q.messages(); n > 0 {
			r.Excluded, r.Complete = r.Excluded+n, false
			r.Queues = append(r.Queues, QueueResult{Vhost: q.Vhost, Name: q.Name, Before: n, Left: n,
				Excluded: true, Reason: q.excluded()})
		}
	}
	for _, x := range t.delayed {
		r.Left += x.Messages
	}
	slices.SortFunc(r.Queues, func(a, b QueueResult) int {
		return queueID{a.Vhost, a.Name}.compare(queueID{b.Vhost, b.Name})
	})
	for _, w := range warnings.list {
		slices.Sort(w.Objects)
	}
	r.Warnings = warnings.list
	return r
}

// arrived returns the messages that the shovels have moved. If their count may be too low, the growth
// of the queue in Warren stands in for it.
func (k *task) arrived() int64 {
	if k.turns == 0 || !k.undercounted || k.to == nil {
		return k.moved
	}
	return max(k.moved, min(max(k.before, k.seen)-k.depth.ready, k.to.messages()-k.warrenBefore))
}

func (k *task) inWarren() int64 {
	if k.to == nil {
		return 0
	}
	return k.to.messages()
}

// vanished returns the messages that should have moved, and are neither left at the source nor in Warren.
// It is 0 while the queue has a shovel.
func (k *task) vanished(unacked int64) int64 {
	switch {
	case k.turn != nil || k.depth.refusal != "" || isLinkObject(k.from.Arguments):
		return 0
	case k.from.isStream():
		return k.uncopied()
	}
	return max(k.seen-k.depth.ready-unacked-k.arrived(), 0)
}

// compare sets what is missing of a queue. Messages that a stream has not retained do not count as moved.
func (k *task) compare(q *QueueResult, fromRabbitMQ bool) {
	if q.Missing = k.vanished(q.Left - k.depth.ready); q.Missing == 0 {
		return
	}
	if q.Stream {
		q.Moved, q.MissingReason = q.Moved-k.dropped(), k.whyUncopied(fromRabbitMQ)
		return
	}
	q.MissingReason = "they left the source without arriving: they expired, were deleted or went to another consumer"
	if limit, limited := k.from.deliveryLimit(); limited {
		q.MissingReason += fmt.Sprintf(", or exceeded the delivery limit of %d", limit)
	}
	if k.undercounted {
		q.MissingReason += "; or a failure lost their count, and Warren's consumers have received them"
	}
}

// result counts a queue. The source's statistics are used only if they have settled.
func (k *task) result(settled bool) QueueResult {
	q := QueueResult{Vhost: k.from.Vhost, Name: k.from.Name, Before: k.before, Moved: k.arrived(),
		Left: k.depth.ready, InWarren: k.inWarren(), Stream: k.from.isStream()}
	if settled {
		q.Left += k.unaccounted()
	}
	switch {
	case k.depth.refusal != "":
		q.Reason = k.depth.refusal
	case q.Left > 0 && isLinkObject(k.from.Arguments):
		q.Reason = linkBacklog
	case k.depth.ready > 0:
		q.Reason = cmp.Or(k.problem, "not moved yet; run the command again")
	case q.Left > 0 && k.from.Dying > 0:
		q.Reason = "dead letters wait for a queue that accepts them; bind one to the dead-letter exchange at the source"
	case q.Left > 0:
		q.Reason = "unacknowledged, by the source's statistics; stop its consumers and run the command again"
	case k.depth.consumers > 0 && k.from.Messages == nil:
		q.Reason = "without statistics, its unacknowledged messages cannot be counted; stop its consumers and run the command again"
	}
	return q
}
