package metrics

import (
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/stats/census"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/fsm"
)

// queueType is the value of the label queue_type. Every queue is replicated, whatever type it was
// declared with.
const queueType = "rabbit_quorum_queue"

// churnFamily selects the counters of opened and closed objects.
const churnFamily = "connection_churn_metrics"

var (
	reasonNames = [...]string{fsm.Rejected: "rejected", fsm.Expired: "expired", fsm.MaxLength: "maxlen",
		fsm.DeliveryLimit: "delivery_limit"}
	strategyLabels = [...]string{fsm.Discard: "disabled", fsm.AtMostOnce: "at_most_once", fsm.AtLeastOnce: "at_least_once"}
)

var brokerFigures = []figure[census.Broker]{
	{"rabbitmq_connections", "", "Open client connections.",
		func(c *census.Broker) float64 { return float64(len(c.Connections)) }},
	{"rabbitmq_channels", "", "Open channels, including one that each Go client opens for its own use.",
		func(c *census.Broker) float64 { return float64(len(c.Channels)) }},
	{"rabbitmq_queues_declared_total", churnFamily, "Successful queue declarations.",
		func(c *census.Broker) float64 { return float64(c.Churn.Declared) }},
	{"rabbitmq_queues_created_total", churnFamily, "Queues created.",
		func(c *census.Broker) float64 { return float64(c.Churn.Created) }},
	{"rabbitmq_queues_deleted_total", churnFamily, "Queues deleted.",
		func(c *census.Broker) float64 { return float64(c.Churn.Deleted) }},
	{"rabbitmq_raft_entry_commit_latency_seconds", raftFamily,
		"Time from proposing the latest log entry to applying it; 0 on a follower.",
		func(c *census.Broker) float64 { return c.CommitLatency.Seconds() }},
}

var churnCounters = counters{
	{"rabbitmq_connections_opened_total", churnFamily, "Client connections opened.", sumOf(traffic.ConnectionsOpened)},
	{"rabbitmq_connections_closed_total", churnFamily, "Client connections closed.", sumOf(traffic.ConnectionsClosed)},
	{"rabbitmq_channels_opened_total", churnFamily, "Channels opened.", sumOf(traffic.ChannelsOpened)},
	{"rabbitmq_channels_closed_total", churnFamily, "Channels closed.", sumOf(traffic.ChannelsClosed)},
}

var globalPublishCounters = append(publishCounters("rabbitmq_global_messages_", "received_total", ""),
	figure[traffic.Values]{"rabbitmq_global_messages_received_confirm_total", "",
		"Messages published by clients that expect a confirm.", sumOf(traffic.ConfirmRequested)})

var globalDeliveryCounters = append(deliveryCounters("rabbitmq_global_messages_", globalDeliveryNames, ""),
	figure[traffic.Values]{"rabbitmq_global_messages_delivered_total", "", "Deliveries and successful gets.", allDeliveries})

var loginCounters = []figure[census.Logins]{
	{"rabbitmq_auth_attempts_total", "auth_attempt_metrics", "Logins that this node checked.",
		func(l *census.Logins) float64 { return float64(l.Succeeded + l.Failed) }},
	{"rabbitmq_auth_attempts_succeeded_total", "auth_attempt_metrics", "Logins that this node accepted.",
		func(l *census.Logins) float64 { return float64(l.Succeeded) }},
	{"rabbitmq_auth_attempts_failed_total", "auth_attempt_metrics", "Logins that this node did not accept.",
		func(l *census.Logins) float64 { return float64(l.Failed) }},
}

// totals writes the metrics that never have series per object.
func (s *scrape) totals(c *census.Broker) {
	writeOne(s, brokerFigures, c)
	all, _ := census.AllProtocols(c)
	writeOne(s, churnCounters, all)
	for p := range protocols.Count {
		if p.TrafficCountsAs() == p {
			s.protocol(c, p)
		}
		if p.LoginsCountAs() == p {
			logins := &census.ByProtocol(c)[p].Logins
			writeEach(s, loginCounters, []labelled[census.Logins]{{logins, []string{p.Label()}}}, "protocol")
		}
	}
	s.deaths(&c.Deaths)
	s.discards(c)
}

// protocol writes the global metrics of one protocol.
func (s *scrape) protocol(c *census.Broker, p protocols.Protocol) {
	counts := &census.ByProtocol(c)[p]
	v, label := &counts.Traffic, p.Label()
	writeEach(s, globalPublishCounters, []labelled[traffic.Values]{{v, []string{label}}}, "protocol")
	writeEach(s, globalDeliveryCounters, []labelled[traffic.Values]{{v, []string{label, queueType}}}, "protocol", "queue_type")
	var publishers, consumers float64
	for i := range c.Channels {
		if ch := &c.Channels[i]; protocols.Protocol(ch.Protocol) == p {
			publishers += oneIf(ch.Traffic[traffic.Publish] > 0)
			consumers += float64(ch.Consumers)
		}
	}
	put := func(name, help string, value float64) {
		write, _ := s.metric(definition{name, "", help}, "protocol")
		write(value, label)
	}
	put("rabbitmq_global_messages_routed_total", "Copies of clients' messages that reached a queue.", float64(counts.Routed))
	put("rabbitmq_global_publishers", "Open channels that have published.", publishers)
	put("rabbitmq_global_consumers", "Consumers on open channels.", consumers)
}

func (s *scrape) deaths(d *fsm.Deaths) {
	metric := func(name, help string) series {
		write, _ := s.metric(definition{"rabbitmq_global_messages_dead_lettered_" + name + "_total", "", help},
			"queue_type", "dead_letter_strategy")
		return write
	}
	for reason, name := range reasonNames {
		write := metric(name, "Messages dead-lettered, or dropped if the strategy is disabled, for the reason "+name+".")
		for handling, label := range strategyLabels {
			write(float64(d.Messages[reason][handling]), queueType, label)
		}
	}
	write := metric("confirmed", "At-least-once dead letters that another queue accepted.")
	write(float64(d.Confirmed), queueType, strategyLabels[fsm.AtLeastOnce])
}
