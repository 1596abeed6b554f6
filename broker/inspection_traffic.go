package broker

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/metering"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/fsm"
)

// The methods in this file that take a row expect one that the same Inspection returned.

func (i *Inspection) report(kind traffic.Kind, number uint64, born time.Time, v traffic.Values) *traffic.Report {
	return i.sampler.Recorder.Report(time.Now(), born, v, traffic.Key{Kind: kind, Number: number})
}

// localTime converts a replicated time in Unix ms to this node's clock. 0 becomes the zero Time.
func (i *Inspection) localTime(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.Now().Add(time.Duration(ms-i.clock.Now()) * time.Millisecond)
}

// TotalTraffic reports the traffic and queue lengths of the cluster. Without the monitoring tag,
// complete is false: the report covers only the viewer's vhosts, and has no churn.
func (i *Inspection) TotalTraffic() (r *traffic.Report, complete bool) {
	var sum, backlog traffic.Values
	var keys, backlogKeys []traffic.Key
	for _, vhost := range i.Vhosts() {
		v, waiting, _ := i.vhostValues(vhost)
		backlog.Add(&waiting)
		sum.Add(&v)
		keys = append(keys, traffic.Key{Kind: traffic.Vhost, Number: vhost.Number})
		backlogKeys = append(backlogKeys, traffic.Key{Kind: traffic.Backlog, Number: vhost.Number})
	}
	if !i.viewer.Is(auth.Monitoring) {
		r = i.sampler.Recorder.Report(time.Now(), time.Time{}, sum, keys...)
		r.Backlog = i.sampler.Recorder.Report(time.Now(), time.Time{}, backlog, backlogKeys...)
		return r, false
	}
	v := i.sampler.Total()
	v[traffic.Ready], v[traffic.Unacked] = sum[traffic.Ready], sum[traffic.Unacked]
	r = i.report(traffic.Total, 0, time.Time{}, v)
	r.Backlog = i.report(traffic.Backlog, 0, time.Time{}, backlog)
	return r, true
}

// VhostTraffic reports the traffic and queue lengths of a vhost. The viewer need not see the vhost's
// contents.
func (i *Inspection) VhostTraffic(vhost fsm.VhostInfo) *traffic.Report {
	if !i.viewer.SeesVhost(vhost) {
		return &traffic.Report{Backlog: new(traffic.Report)}
	}
	v, backlog, since := i.vhostValues(vhost)
	r := i.report(traffic.Vhost, vhost.Number, since, v)
	r.Backlog = i.report(traffic.Backlog, vhost.Number, since, backlog)
	return r
}

func (i *Inspection) vhostValues(vhost fsm.VhostInfo) (v, backlog traffic.Values, since time.Time) {
	v, since = i.leadership.ledger.Vhost(vhost.Number)
	delivered, t := i.leadership.queues.VhostUnacked(vhost), i.machine.VhostTotals(vhost.Number)
	unacked := min(delivered, t.Messages)
	v[traffic.Ready], v[traffic.Unacked] = int64(t.Messages-unacked), int64(unacked)
	backlog[traffic.Ready] = max(v[traffic.Ready]-int64(t.Retained), 0)
	return v, backlog, since
}

// ExchangeTraffic reports the messages that entered and left an exchange.
func (i *Inspection) ExchangeTraffic(vhost fsm.VhostInfo, name string) *traffic.Report {
	x := i.machine.ExchangeTraffic(i.contents(vhost), name)
	return i.report(traffic.Exchange, x.Number, i.localTime(x.Since), metering.ExchangeValues(x))
}

// ConnectionTraffic reports the reads and writes of a connection's socket. pending is the number of
// bytes that wait to be written.
func (i *Inspection) ConnectionTraffic(row *ConnectionRow) (r *traffic.Report, pending int) {
	s := row.session
	var v traffic.Values
	if socket := s.meters.Socket(); socket != nil {
		v, pending = socket.Values(), socket.Pending()
	}
	return i.report(traffic.Connection, s.serial, s.Connected, v), pending
}

// ChannelTraffic reports the messages that passed a channel.
func (i *Inspection) ChannelTraffic(row *ChannelRow) *traffic.Report {
	ch := row.channel
	return i.report(traffic.Channel, ch.serial, ch.opened, ch.values())
}

// QueueStatistics holds the figures of a queue that take longer to gather than a QueueRow.
type QueueStatistics struct {
	Traffic *traffic.Report
	Usage   fsm.QueueUsage // Held and HeldInMemory describe the unacknowledged messages
	// Capacity is the share of the recent time in which the queue could deliver a message at once.
	Capacity float64
	// OldestReadyAge is how long the oldest ready message has waited, without intended delays.
	OldestReadyAge time.Duration
}

// QueueTraffic returns QueueStatistics.Traffic alone.
func (i *Inspection) QueueTraffic(q *QueueRow) *traffic.Report {
	return i.leadership.queueTraffic(q, i.localTime(i.machine.QueueCreated(q.Number)))
}

func (l *leadership) queueTraffic(q *QueueRow, born time.Time) *traffic.Report {
	v := q.values(l.existingDispatcher(q.Number))
	return l.sampler.Recorder.Report(time.Now(), born, v, traffic.Key{Kind: traffic.Queue, Number: q.Number})
}

// TotalHistory returns a sample per minute since from, oldest first, also of earlier leaders. It covers
// the cluster or, without the monitoring tag, the viewer's vhosts.
func (i *Inspection) TotalHistory(from time.Time) []TrafficSummary {
	if i.viewer.Is(auth.Monitoring) {
		return i.sampler.History.Summaries(from, time.Now(), traffic.Total)
	}
	var vhosts []uint64
	for _, v := range i.Vhosts() {
		vhosts = append(vhosts, v.Number)
	}
	return i.sampler.History.Summaries(from, time.Now(), traffic.Vhost, vhosts...)
}

// QueueHistory is like TotalHistory for one queue.
func (i *Inspection) QueueHistory(q *QueueRow, from time.Time) []TrafficSummary {
	return i.sampler.History.Summaries(from, time.Now(), traffic.Queue, q.Number)
}

// values returns the counts of a queue. d is its dispatcher, or nil if it has none.
func (q *QueueRow) values(d *dispatch.Dispatcher) (v traffic.Values) {
	if d != nil {
		v = d.Traffic()
	}
	unacked := min(q.Held, q.Messages)
	v[traffic.Publish] = int64(q.Next - 1)
	v[traffic.Ready], v[traffic.Unacked] = int64(q.Messages-unacked), int64(unacked)
	return v
}

// QueueStatistics measures a queue. Its cost is proportional to the unacknowledged messages.
func (i *Inspection) QueueStatistics(q *QueueRow) QueueStatistics {
	s := QueueStatistics{Traffic: i.QueueTraffic(q), Usage: i.leadership.queues.Usage(q.Number)}
	s.OldestReadyAge = i.leadership.queues.Age(q.Number, &s.Usage)
	switch {
	case q.Consumers == 0:
	case s.Traffic.Current[traffic.Ready] == 0 && s.Traffic.Previous()[traffic.Ready] == 0: // no message had to wait
		s.Capacity = 1
	default:
		s.Capacity = max(1-s.Traffic.Rate(traffic.Stalled)/1000, 0)
	}
	return s
}

// SoleConsumers returns the tags of a queue's exclusive and single active consumer. Each is "" if
// there is none, or if the viewer may not see its connection.
func (i *Inspection) SoleConsumers(q *QueueRow) (exclusive, active string) {
	if q.Consumers == 0 {
		return "", ""
	}
	d := i.leadership.existingDispatcher(q.Number)
	if d == nil {
		return "", ""
	}
	exclusiveSink, activeSink := d.SoleConsumers()
	return i.consumerTag(exclusiveSink), i.consumerTag(activeSink)
}

func (i *Inspection) consumerTag(sink dispatch.Sink) string {
	if c, ok := sink.(*consumer); ok && i.seesClient(&c.channel.session.Client) {
		return c.tag
	}
	return ""
}

// HeadTimestamp returns the earlier of the timestamp properties of a queue's oldest message and its
// oldest ready message. ok is false if neither has one. It may read from disk, unless ctx has ended.
func (i *Inspection) HeadTimestamp(ctx context.Context, q *QueueRow, u *fsm.QueueUsage) (timestamp uint64, ok bool) {
	if q.Messages == 0 || ctx.Err() != nil {
		return 0, false
	}
	return i.leadership.heads.Timestamp(q.Number, q.FirstLive, u.FirstUnheld)
}

// HoldsDeadLetters reports whether a queue's oldest message is a dead letter of another queue. It may
// read from disk, unless ctx has ended.
func (i *Inspection) HoldsDeadLetters(ctx context.Context, q *QueueRow) bool {
	if q.Messages == 0 || ctx.Err() != nil {
		return false
	}
	origin := i.leadership.heads.Origin(q.Number, q.FirstLive)
	return origin != "" && origin != q.Name
}
