package management

import "github.com/warrenmq/warren/broker/internal/leader/drain"

// drainObject returns the drain field of a queue. It is an object, so that sort and columns
// can select its parts.
func drainObject(r drain.Report) object {
	reasons := make([]drainReason, len(r.Reasons))
	for i, reason := range r.Reasons {
		reasons[i] = newDrainReason(reason)
	}
	o := object{"state": string(r.State), "severity": r.State.Severity(), "reasons": reasons}
	if ms := r.OldestUnacked.Milliseconds(); ms > 0 {
		o["oldest_unacknowledged_ms"] = ms
	}
	return o
}

type drainReason struct {
	Reason         drain.Cause     `json:"reason"`
	Stuck          bool            `json:"stuck"`
	Messages       uint64          `json:"messages"`
	Consumers      int             `json:"consumers,omitempty"`
	Groups         int             `json:"groups,omitempty"`
	Cursors        int             `json:"cursors,omitempty"`
	NextRetry      int64           `json:"next_retry,omitempty"` // Unix ms
	Detail         string          `json:"detail,omitempty"`
	StuckConsumers []stuckConsumer `json:"stuck_consumers,omitempty"`
}

type stuckConsumer struct {
	Tag        string `json:"consumer_tag"`
	Connection string `json:"connection_name"`
	Provided   string `json:"user_provided_name,omitempty"`
	User       string `json:"user,omitempty"`
	OldestMs   int64  `json:"oldest_unacknowledged_ms,omitempty"`
}

func newDrainReason(r drain.Reason) drainReason {
	out := drainReason{Reason: r.Cause, Stuck: r.Stuck, Messages: r.Messages, Consumers: r.Consumers,
		Groups: r.Groups, Cursors: r.Cursors, Detail: r.Detail}
	if !r.RetryAt.IsZero() {
		out.NextRetry = r.RetryAt.UnixMilli()
	}
	for _, name := range r.Examples {
		out.StuckConsumers = append(out.StuckConsumers, stuckConsumer{Tag: name.Tag, Connection: name.Connection,
			Provided: name.Provided, User: name.User, OldestMs: name.Oldest.Milliseconds()})
	}
	return out
}
