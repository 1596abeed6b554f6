package broker

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/census"
	"github.com/warrenmq/warren/fsm"
)

// Census returns this node's share of the cluster's objects and traffic, for Warren's metrics. It
// needs no leader, checks no permission, and locks the state only for a few queues at a time.
func (b *Broker) Census() *census.Broker {
	c := new(census.Broker)
	if l := b.serving(); l != nil {
		l.listForCensus(c)
		// Counts that were read after the leadership ended may include the next leader's.
		if b.serving() != l || l.restoring.Load() {
			*c = census.Broker{}
		}
	}
	b.stats.totals.read(c)
	return c
}

func (l *leadership) listForCensus(c *census.Broker) {
	machine, all := l.broker.machine, func(*Client) bool { return true }
	i := &Inspection{leadership: l, machine: machine} // the methods used here need no viewer
	c.CommitLatency = time.Duration(l.broker.stats.log.LastCommit.Load())
	c.Queues = make([]census.Queue, 0, machine.Totals().Queues)
	for _, vhost := range machine.Vhosts() {
		machine.VisitQueues(vhost.Number, func(info fsm.QueueInfo) {
			row := l.queueRow(info)
			s := i.QueueStatistics(&row)
			q := census.Queue{Number: row.Number, Vhost: row.Vhost, Name: row.Name, Consumers: row.Consumers,
				Bytes: row.MessageBytes, FirstLive: row.FirstLive, Traffic: s.Traffic.Current, Usage: s.Usage,
				Capacity: s.Capacity}
			l.queueOffsets.addTo(&q.Traffic, q.Number)
			if _, exists := machine.QueueByNumber(q.Number); exists { // deletion resets the counters
				c.Queues = append(c.Queues, q)
			}
		})
	}
	c.HeadTimestamp = func(ctx context.Context, q *census.Queue) (uint64, bool) {
		info := fsm.QueueInfo{Number: q.Number, Messages: q.Messages(), FirstLive: q.FirstLive}
		return i.HeadTimestamp(ctx, &QueueRow{QueueInfo: info}, &q.Usage)
	}
	for _, row := range l.connections(all) {
		connection := census.Connection{Name: row.Name, Vhost: row.Vhost, Channels: row.Channels}
		if socket := row.session.meters.socket.Load(); socket != nil {
			connection.Traffic = socket.meter.Values()
		}
		if !row.session.meters.publishes.Closed() { // closing resets the meters, this one first
			c.Connections = append(c.Connections, connection)
		}
	}
	for _, row := range l.channels(all) {
		if v := row.channel.values(); !row.channel.meter.Closed() {
			c.Channels = append(c.Channels, census.Channel{Connection: row.Session, Vhost: row.Vhost,
				Number: row.Number, Protocol: protocolOf(row.Client.Protocol), Traffic: v,
				Consumers: row.Consumers, Unacked: row.Unacked, Unconfirmed: row.Unconfirmed,
				UncommittedPublishes: row.Uncommitted, UncommittedAcks: row.Held,
				ConsumerPrefetch: row.Prefetch, ChannelPrefetch: row.Limit})
		}
	}
}
