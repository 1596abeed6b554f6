package management

import (
	"strings"

	"github.com/warrenmq/warren/broker/internal/leader/drain"
	"github.com/warrenmq/warren/broker/internal/leader/keyindex"
)

// drainObject returns the drain field of a queue. It is an object, so that sort and columns
// can select its parts. Unless showKeys is nil, it counts the fair keys, which may read the queue.
// showKeys then decides whether it has their values, which are message content.
func drainObject(r drain.Report, showKeys func() bool) object {
	reasons := make([]drainReason, len(r.Reasons))
	for i, reason := range r.Reasons {
		reasons[i] = newDrainReason(reason)
	}
	o := object{"state": string(r.State), "severity": r.State.Severity(), "reasons": reasons}
	if ms := r.OldestUnacked.Milliseconds(); ms > 0 {
		o["oldest_unacknowledged_ms"] = ms
	}
	if f := r.Forecast; f.Behind > 0 {
		o["behind_seconds"], o["falling_behind"] = wholeSeconds(f.Behind), f.FallingBehind
	}
	if d := r.Forecast.EmptyIn; d > 0 {
		o["empty_in_seconds"] = wholeSeconds(d)
	}
	if showKeys == nil || r.Keys == nil {
		return o
	}
	if summary := r.Keys(); summary != nil {
		keys := object{"count": summary.Keys, "unscanned": summary.Unscanned}
		if summary.Ignored {
			keys["ignored"] = true
		} else if showKeys() {
			keys["largest"] = newFairKeys(summary.Largest)
		}
		o["keys"] = keys
	}
	return o
}

type fairKey struct {
	Key     *string `json:"key"` // null for the messages without the header
	Ready   int     `json:"messages_ready"`
	Unacked int     `json:"messages_unacknowledged"`
}

func newFairKeys(list []keyindex.KeyInfo) []fairKey {
	keys := make([]fairKey, len(list))
	for i, k := range list {
		if keys[i] = (fairKey{Ready: k.Waiting, Unacked: k.Unacked}); !k.Missing {
			keys[i].Key = new(strings.ToValidUTF8(k.Text, "\uFFFD"))
		}
	}
	return keys
}

type drainReason struct {
	Reason         drain.Cause     `json:"reason"`
	Stuck          bool            `json:"stuck"`
	Messages       uint64          `json:"messages"`
	Consumers      int             `json:"consumers,omitempty"`
	Groups         int             `json:"groups,omitempty"`
	Keys           int             `json:"keys,omitempty"`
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
	if r.Cause == drain.KeyRateLimit || r.Cause == drain.KeyUnackedLimit {
		out.Keys, out.Groups = r.Groups, 0
	}
	if !r.RetryAt.IsZero() {
		out.NextRetry = r.RetryAt.UnixMilli()
	}
	for _, name := range r.Examples {
		out.StuckConsumers = append(out.StuckConsumers, stuckConsumer{Tag: name.Tag, Connection: name.Connection,
			Provided: name.Provided, User: name.User, OldestMs: name.Oldest.Milliseconds()})
	}
	return out
}
