package broker

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/census"
	"github.com/warrenmq/warren/broker/internal/stats/listing"
	"github.com/warrenmq/warren/fsm"
)

// Census returns this node's share of the cluster's objects and traffic, for Warren's metrics. It
// needs no leader and checks no permission.
func (b *Broker) Census() *census.Broker {
	c := new(census.Broker)
	if l := b.serving(); l != nil {
		b.newInspection(l, nil).listForCensus(c)
		if !l.isCounted() {
			*c = census.Broker{}
		}
	}
	b.stats.totals.Read(c)
	return c
}

// isCounted reports whether the counts that were just read are this leadership's. Later ones may
// include the next leader's.
func (l *leadership) isCounted() bool { return l.ready.Load() && !l.restoring.Load() }

// listForCensus needs no viewer.
func (i *Inspection) listForCensus(c *census.Broker) {
	l := i.leadership
	c.CommitLatency = time.Duration(i.logStats.LastCommit.Load())
	c.Discards, c.Trash = i.machine.Discards(), new(i.machine.TrashTotals())
	c.Queues = func(yield func(*census.Queue) bool) {
		i.censusQueues(yield)
		c.Interrupted = !l.isCounted()
	}
	c.HeadTimestamp = func(ctx context.Context, q *census.Queue) (uint64, bool) {
		info := fsm.QueueInfo{Number: q.Number, Messages: q.Messages(), FirstLive: q.FirstLive}
		return i.HeadTimestamp(ctx, &QueueRow{QueueInfo: info}, &q.Usage)
	}
	c.Cursors = func(stream *census.Queue) []census.Cursor { return l.queues.Cursors(stream.Number) }
	for row := range listing.All(l.connections(AnyConnection)) {
		connection := census.Connection{Name: row.Name, Vhost: row.Vhost, Channels: row.Channels}
		if socket := row.session.meters.Socket(); socket != nil {
			connection.Traffic = socket.Values()
		}
		if !row.session.meters.Publishes.Closed() { // closing resets the meters, this one first
			c.Connections = append(c.Connections, connection)
		}
	}
	for row := range listing.All(l.channels(AnyConnection)) {
		if v := row.channel.values(); !row.channel.meter.Closed() {
			c.Channels = append(c.Channels, census.Channel{Connection: row.Session, Vhost: row.Vhost,
				Number: row.Number, Protocol: census.Protocol(row.Client.protocol().TrafficCountsAs()), Traffic: v,
				Consumers: row.Consumers, Unacked: row.Unacked, Unconfirmed: row.Unconfirmed,
				UncommittedPublishes: row.Uncommitted, UncommittedAcks: row.Held,
				ConsumerPrefetch: row.Prefetch, ChannelPrefetch: row.Limit})
		}
	}
}

// censusQueues yields the queues of all vhosts while the leadership lasts.
func (i *Inspection) censusQueues(yield func(*census.Queue) bool) {
	l := i.leadership
	var q census.Queue // declared once, because it escapes to the heap
	for _, vhost := range i.machine.Vhosts() {
		for info := range listing.All(i.machine.ListQueues(vhost.Number, nil)) {
			row := l.queueRow(info)
			q = census.Queue{Number: row.Number, Vhost: row.Vhost, Name: row.Name, Consumers: row.Consumers,
				Bytes: row.MessageBytes, FirstLive: row.FirstLive, Paused: row.Paused, Scheduled: row.Scheduled,
				Stream: l.queues.Stream(row.Number)}
			if counts := i.machine.DiscardsOf(row.Number); counts != nil {
				q.Discards = new(counts)
			}
			if row.Consumers == 0 && row.Held == 0 { // the capacity is 0, so no history is needed
				q.Traffic, q.Usage = row.values(l.existingDispatcher(q.Number)), i.machine.QueueUsage(q.Number, nil)
			} else {
				s := i.QueueStatistics(&row)
				q.Traffic, q.Usage, q.Capacity = s.Traffic.Current, s.Usage, s.Capacity
			}
			q.Age = l.queues.Age(q.Number, &q.Usage)
			l.queueOffsets.AddTo(&q.Traffic, q.Number)
			_, exists := i.machine.QueueByNumber(q.Number) // deletion resets the counters
			if !l.isCounted() || exists && !yield(&q) {
				return
			}
		}
	}
}
