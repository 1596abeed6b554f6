package management

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/leader/drain"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/fsm"
)

// queueKeys reads the fields of a queue that its row holds, as queueObject and addQueueStatistics
// report them.
var queueKeys = map[string]func(*broker.QueueRow) sortKey{
	"vhost":       func(q *broker.QueueRow) sortKey { return textKey(q.Vhost) },
	"type":        func(q *broker.QueueRow) sortKey { return textKey(queueType(q)) },
	"policy":      func(q *broker.QueueRow) sortKey { return textKey(q.Policy) },
	"state":       func(q *broker.QueueRow) sortKey { return textKey(queueState(q)) },
	"node":        func(*broker.QueueRow) sortKey { return sortKey{} }, // the same for all queues
	"durable":     func(q *broker.QueueRow) sortKey { return boolKey(q.Durable) },
	"auto_delete": func(q *broker.QueueRow) sortKey { return boolKey(q.AutoDelete) },
	"exclusive":   func(q *broker.QueueRow) sortKey { return boolKey(q.Exclusive) },
	"consumers":   func(q *broker.QueueRow) sortKey { return integerKey(int64(q.Consumers)) },

	"messages":                func(q *broker.QueueRow) sortKey { return integerKey(q.Messages) },
	"messages_ready":          func(q *broker.QueueRow) sortKey { return integerKey(q.Messages - min(q.Held, q.Messages)) },
	"messages_unacknowledged": func(q *broker.QueueRow) sortKey { return integerKey(min(q.Held, q.Messages)) },
	"messages_scheduled":      func(q *broker.QueueRow) sortKey { return integerKey(q.Scheduled) },
	"message_bytes":           func(q *broker.QueueRow) sortKey { return integerKey(q.MessageBytes) },
}

// queueSortKey is the listResponse.key of queues. It covers queueKeys, the counters, the rates, the
// figures on storage and streams, the severity of the drain state, and the ages.
func (c *call) queueSortKey(field string) func(*broker.QueueRow) sortKey {
	if read := queueKeys[field]; read != nil {
		return read
	}
	if field == "drain.severity" {
		return func(q *broker.QueueRow) sortKey {
			s := c.inspection.QueueStatistics(q)
			return integerKey(int64(c.inspection.Drain(q, &s).State.Severity()))
		}
	}
	if field == "oldest_ready_age_seconds" && !c.figureWriter.disabled {
		return func(q *broker.QueueRow) sortKey {
			if isStream(q) {
				return sortKey{}
			}
			return integerKey(wholeSeconds(c.inspection.QueueStatistics(q).OldestReadyAge))
		}
	}
	if field == "drain.behind_seconds" && !c.figureWriter.disabled {
		return func(q *broker.QueueRow) sortKey {
			if q.Messages <= q.Held || q.Paused {
				return sortKey{}
			}
			s := c.inspection.QueueStatistics(q)
			if behind := drain.Predict(s.Traffic, s.OldestReadyAge, q.Consumers).Behind; behind > 0 {
				return integerKey(wholeSeconds(behind))
			}
			return sortKey{}
		}
	}
	if name, ok := strings.CutPrefix(field, "stream."); ok {
		return func(q *broker.QueueRow) sortKey { return keyOf(c.streamObject(q)[name]) }
	}
	usage := object{}
	addQueueUsage(usage, &broker.QueueRow{}, &fsm.QueueUsage{})
	if usage[field] != nil && !c.figureWriter.disabled {
		return func(q *broker.QueueRow) sortKey {
			s := c.inspection.QueueStatistics(q)
			addQueueUsage(usage, q, &s.Usage)
			return keyOf(usage[field])
		}
	}
	if strings.HasPrefix(field, "message_stats.") {
		return figureKey(field, c.inspection.QueueTraffic, enqueueFigures, deliveryFigures)
	}
	return figureKey(field, c.inspection.QueueTraffic, lengthFigures)
}

// figureKey returns a function that reads a figure of the groups, or its rate, from a row's report.
// It returns nil if field names neither.
func figureKey[Row any](field string, report func(*Row) *traffic.Report, groups ...[]figure) func(*Row) sortKey {
	name, isRate := strings.CutSuffix(field, "_details.rate")
	name, isCounter := strings.CutPrefix(name, "message_stats.")
	for _, group := range groups {
		i := slices.IndexFunc(group, func(f figure) bool { return f.name == name })
		if i < 0 {
			continue
		}
		return func(row *Row) sortKey {
			switch r := report(row); {
			case isCounter && !hasCounted(r, group):
				return sortKey{}
			case isRate:
				return floatKey(rounded(r.Rate(group[i].of...)))
			default:
				return integerKey(r.Current.Sum(group[i].of...))
			}
		}
	}
	return nil
}
