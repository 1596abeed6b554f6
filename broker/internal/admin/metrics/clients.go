package metrics

import (
	"fmt"

	"github.com/warrenmq/warren/broker/internal/stats/census"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
)

type (
	connection = census.Connection
	channel    = census.Channel
)

var connectionGauges = []figure[connection]{
	{"rabbitmq_connection_channels", "connection_metrics", "Open channels of the connection.",
		func(c *connection) float64 { return float64(c.Channels) }},
}

var connectionCounters = counters{
	{"rabbitmq_connection_incoming_bytes_total", "connection_coarse_metrics",
		"Bytes received from clients, excluding TLS overhead.", sumOf(traffic.ReceivedBytes)},
	{"rabbitmq_connection_outgoing_bytes_total", "connection_coarse_metrics",
		"Bytes sent to clients, excluding TLS overhead.", sumOf(traffic.SentBytes)},
	{"rabbitmq_connection_incoming_packets_total", "connection_metrics", "Reads from client sockets.", sumOf(traffic.Reads)},
	{"rabbitmq_connection_outgoing_packets_total", "connection_metrics", "Writes to client sockets.", sumOf(traffic.Writes)},
}

var channelGauges = []figure[channel]{
	{"rabbitmq_channel_consumers", "channel_metrics", "Consumers on the channel.",
		func(c *channel) float64 { return float64(c.Consumers) }},
	{"rabbitmq_channel_messages_unacked", "channel_metrics", unackedHelp,
		func(c *channel) float64 { return float64(c.Unacked) }},
	{"rabbitmq_channel_messages_unconfirmed", "channel_metrics", "Publishes that await their confirm.",
		func(c *channel) float64 { return float64(c.Unconfirmed) }},
	{"rabbitmq_channel_messages_uncommitted", "channel_metrics", "Publishes in an open transaction.",
		func(c *channel) float64 { return float64(c.UncommittedPublishes) }},
	{"rabbitmq_channel_acks_uncommitted", "channel_metrics", "Acknowledgements in an open transaction.",
		func(c *channel) float64 { return float64(c.UncommittedAcks) }},
	{"rabbitmq_consumer_prefetch", "channel_metrics", "Prefetch count for each new consumer; 0 for none.",
		func(c *channel) float64 { return float64(c.ConsumerPrefetch) }},
	{"rabbitmq_channel_prefetch", "channel_metrics", "Prefetch count of the whole channel; 0 for none.",
		func(c *channel) float64 { return float64(c.ChannelPrefetch) }},
}

var channelCounters = append(
	publishCounters("rabbitmq_channel_messages_", "published_total", "channel_exchange_metrics"),
	deliveryCounters("rabbitmq_channel_", objectDeliveryNames, "channel_queue_metrics")...)

// clients writes the metrics of connections and channels, with series for the oldest limit of each.
func (s *scrape) clients(c *census.Broker, limit int) {
	if s.endpoint == aggregated {
		writeSums(s, connectionGauges, c.Connections)
		writeSums(s, channelGauges, c.Channels)
		all, _ := census.AllProtocols(c)
		writeOne(s, connectionCounters, all)
		writeOne(s, channelCounters, all)
		return
	}
	connections := first(s, "connection", c.Connections, limit, func(c *connection) (string, []string) {
		return c.Vhost, []string{c.Name, c.Name} // RabbitMQ puts a connection's ID in the label channel
	})
	writeEach(s, connectionGauges, connections, "connection", "channel")
	writeEach(s, connectionCounters, trafficOf(connections, func(c *connection) *traffic.Values { return &c.Traffic }),
		"connection", "channel")
	channels := first(s, "channel", c.Channels, limit, func(c *channel) (string, []string) {
		return c.Vhost, []string{fmt.Sprintf("%s/%d", c.Connection, c.Number), labelValue(c.Vhost)}
	})
	writeEach(s, channelGauges, channels, "channel", "vhost")
	writeEach(s, channelCounters, trafficOf(channels, func(c *channel) *traffic.Values { return &c.Traffic }),
		"channel", "vhost")
}

// first labels up to limit objects in the vhosts of the view, and writes how many others those have.
func first[T any](s *scrape, kind string, objects []T, limit int,
	describe func(*T) (vhost string, labelValues []string)) (list []labelled[T]) {
	omitted := 0
	for i := range objects {
		switch vhost, values := describe(&objects[i]); {
		case !s.includesVhost(vhost):
		case len(list) < limit:
			list = append(list, labelled[T]{&objects[i], values})
		default:
			omitted++
		}
	}
	s.omitted(kind, omitted)
	return list
}
