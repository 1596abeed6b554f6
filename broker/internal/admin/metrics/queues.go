package metrics

import (
	"context"
	"iter"
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/census"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
)

// headTimeout limits the time in which a scrape reads the timestamps of messages from disk.
const headTimeout = 300 * time.Millisecond

// The families of the queue gauges.
const (
	queueCoarse = "queue_coarse_metrics"
	queueFine   = "queue_metrics"
)

type queue = census.Queue

func queueReady(q *queue) float64     { return float64(q.Traffic[traffic.Ready]) }
func queueUnacked(q *queue) float64   { return float64(q.Traffic[traffic.Unacked]) }
func queueBytes(q *queue) float64     { return float64(q.Bytes) }
func queueConsumers(q *queue) float64 { return float64(q.Consumers) }
func queueCapacity(q *queue) float64  { return q.Capacity }

func queuePaused(q *queue) float64 {
	if q.Paused {
		return 1
	}
	return 0
}

func queueTraffic(q *queue) *traffic.Values { return &q.Traffic }

// rest returns whole - part. The two are measured at different moments, so part may be larger.
func rest(whole, part uint64) float64 { return float64(whole - min(whole, part)) }

const (
	readyHelp     = "Messages that wait for delivery."
	unackedHelp   = "Messages that were delivered and are not acknowledged yet."
	bytesHelp     = "Body size of the ready and unacknowledged messages."
	consumersHelp = "Consumers of the queue."
	capacityHelp  = "Share of the recent time in which a consumer could take a message."
	enqueuedHelp  = "Messages added to the queue."
)

var queueGauges = []figure[queue]{
	{"rabbitmq_queue_messages_ready", queueCoarse, readyHelp, queueReady},
	{"rabbitmq_queue_messages_unacked", queueCoarse, unackedHelp, queueUnacked},
	{"rabbitmq_queue_messages", queueCoarse, "Ready and unacknowledged messages.",
		func(q *queue) float64 { return float64(q.Messages()) }},
	{"rabbitmq_queue_consumers", "queue_consumer_count " + queueFine, consumersHelp, queueConsumers},
	{"rabbitmq_queue_consumer_capacity", queueFine, capacityHelp, queueCapacity},
	{"rabbitmq_queue_consumer_utilisation", queueFine, capacityHelp, queueCapacity},
	{"rabbitmq_queue_process_memory_bytes", queueFine, "Heap used by message contents and the index.",
		func(q *queue) float64 { return float64(q.Usage.Memory) }},
	{"rabbitmq_queue_messages_bytes", queueFine, bytesHelp, queueBytes},
	{"rabbitmq_queue_messages_ready_bytes", queueFine, "Body size of the ready messages.",
		func(q *queue) float64 { return rest(q.Bytes, q.Usage.Held.Bytes) }},
	{"rabbitmq_queue_messages_unacked_bytes", queueFine, "Body size of the unacknowledged messages.",
		func(q *queue) float64 { return float64(min(q.Bytes, q.Usage.Held.Bytes)) }},
	{"rabbitmq_queue_messages_persistent", queueFine, "Messages that survive a restart of the whole cluster.",
		func(q *queue) float64 { return float64(q.Usage.Persistent.Messages) }},
	{"rabbitmq_queue_messages_persistent_bytes", queueFine, "Body size of the persistent messages.",
		func(q *queue) float64 { return float64(q.Usage.Persistent.Bytes) }},
	{"rabbitmq_queue_messages_ram", queueFine, "Messages that the leader holds in memory.",
		func(q *queue) float64 { return float64(q.Usage.InMemory.Messages) }},
	{"rabbitmq_queue_messages_ram_bytes", queueFine, "Body size of the messages in memory.",
		func(q *queue) float64 { return float64(q.Usage.InMemory.Bytes) }},
	{"rabbitmq_queue_messages_ready_ram", queueFine, "Ready messages in memory.",
		func(q *queue) float64 { return rest(q.Usage.InMemory.Messages, q.Usage.HeldInMemory.Messages) }},
	{"rabbitmq_queue_messages_unacked_ram", queueFine, "Unacknowledged messages in memory.",
		func(q *queue) float64 { return float64(q.Usage.HeldInMemory.Messages) }},
	{"rabbitmq_queue_messages_paged_out", queueFine, "Messages that the leader holds only on disk.",
		func(q *queue) float64 { return rest(q.Messages(), q.Usage.InMemory.Messages) }},
	{"rabbitmq_queue_messages_paged_out_bytes", queueFine, "Body size of the messages that are only on disk.",
		func(q *queue) float64 { return rest(q.Bytes, q.Usage.InMemory.Bytes) }},
}

var (
	queueDeliveryCounters = deliveryCounters("rabbitmq_queue_", objectDeliveryNames, "queue_delivery_metrics")

	queuePublished = definition{"rabbitmq_queue_messages_published_total", "channel_queue_exchange_metrics", enqueuedHelp}
	// RabbitMQ 4 added this name for the same count without the label channel.
	queueExchangePublished = definition{"rabbitmq_queue_exchange_messages_published_total", "queue_exchange_metrics",
		enqueuedHelp}
	headTimestamp = definition{"rabbitmq_queue_head_message_timestamp", queueFine,
		"Timestamp property of the oldest message, if it has one and the scrape can read it within 300 ms."}
)

// The series of single queues at Path. Their names differ from RabbitMQ's, whose sums they would
// otherwise double.
var (
	perQueueGauges = []figure[queue]{
		{"warren_per_queue_messages_ready", "", readyHelp, queueReady},
		{"warren_per_queue_messages_unacked", "", unackedHelp, queueUnacked},
		{"warren_per_queue_messages_scheduled", "", "Messages that the queue keeps until they are due. They are not ready.",
			func(q *queue) float64 { return float64(q.Scheduled) }},
		{"warren_per_queue_message_bytes", "", bytesHelp, queueBytes},
		{"warren_per_queue_consumers", "", consumersHelp, queueConsumers},
		{"warren_per_queue_oldest_ready_age_seconds", "", "How long the oldest ready message has waited, without intended delays.",
			func(q *queue) float64 { return q.Age.Truncate(time.Second).Seconds() }},
		{"warren_per_queue_paused", "", "1 while the queue is paused, otherwise 0.", queuePaused},
	}
	perQueueCounters = counters{
		{"warren_per_queue_published_total", "", enqueuedHelp, sumOf(traffic.Publish)},
		{"warren_per_queue_delivered_total", "", "Deliveries and successful gets.", allDeliveries},
		{"warren_per_queue_acked_total", "", "Messages acknowledged by clients.", sumOf(traffic.Ack)},
		{"warren_per_queue_redelivered_total", "", "Deliveries and gets with the redelivered flag.", sumOf(traffic.Redeliver)},
	}
)

// queueSums holds the sums over all queues.
type queueSums struct {
	queues, consumers int
	gauges            []float64 // one for each of queueGauges
	streams           streamSums
}

var queueCounts = []figure[queueSums]{
	{"rabbitmq_queues", "", "Queues and streams; 0 on a follower.", func(s *queueSums) float64 { return float64(s.queues) }},
	{"rabbitmq_consumers", "", "Consumers of all queues; 0 on a follower.", func(s *queueSums) float64 { return float64(s.consumers) }},
}

// adding passes queues on, and adds each to the sums, so that a scrape measures it only once.
func (s *queueSums) adding(queues iter.Seq[*queue]) iter.Seq[*queue] {
	return func(yield func(*queue) bool) {
		if queues == nil {
			return
		}
		for q := range queues {
			s.queues, s.consumers = s.queues+1, s.consumers+q.Consumers
			for i := range queueGauges {
				s.gauges[i] += queueGauges[i].value(q)
			}
			if q.Stream != nil {
				s.streams.storedBytes += q.Stream.StoredBytes
				s.streams.cursors.Add(q.Stream.Cursors)
			}
			if !yield(q) {
				return
			}
		}
	}
}

// queues writes the metrics of queues, with series for at most limit of them.
func (s *scrape) queues(ctx context.Context, c *census.Broker, r *rankings, limit int) {
	if limit == 0 { // the number of omitted objects must not reveal a vhost or its size
		s.vhosts = nil
	}
	sums := queueSums{gauges: make([]float64, len(queueGauges))}
	chosen, omitted := r.queues.top(time.Now(), sums.adding(c.Queues), s.includesVhost, limit)
	if c.Interrupted { // report no queues, like any follower, rather than some of them
		clear(sums.gauges)
		chosen, omitted, sums.queues, sums.consumers, sums.streams = nil, 0, 0, 0, streamSums{}
	}
	writeOne(s, queueCounts, &sums)
	s.omitted("queue", omitted)
	list := labelQueues(chosen)
	if s.endpoint != detailed {
		others, streams := splitStreams(list)
		writeEach(s, perQueueGauges, others, "vhost", "queue")
		writeEach(s, perQueueCounters, trafficOf(others, queueTraffic), "vhost", "queue")
		s.queueDiscards(list)
		s.streams(c, &sums.streams, streams, &r.cursors, limit)
	}
	if s.endpoint == aggregated {
		all, routed := census.AllProtocols(c)
		for i := range queueGauges {
			s.single(queueGauges[i].definition(), sums.gauges[i])
		}
		writeOne(s, queueDeliveryCounters, all)
		s.single(queuePublished, float64(routed))
		s.single(queueExchangePublished, float64(routed))
		return
	}
	counts := trafficOf(list, queueTraffic)
	writeEach(s, queueGauges, list, "vhost", "queue")
	writeEach(s, queueDeliveryCounters, counts, "vhost", "queue")
	published, _ := s.metric(queuePublished, "vhost", "queue_vhost", "queue")
	exchangePublished, _ := s.metric(queueExchangePublished, "vhost", "queue")
	for _, q := range counts {
		n, vhost, name := float64(q.object[traffic.Publish]), q.values[0], q.values[1]
		published(n, vhost, vhost, name)
		exchangePublished(n, vhost, name)
	}
	s.headTimestamps(ctx, c, list)
}

func (s *scrape) headTimestamps(ctx context.Context, c *census.Broker, list []labelled[queue]) {
	write, ok := s.metric(headTimestamp, "vhost", "queue")
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, headTimeout)
	defer cancel()
	for _, q := range list {
		if timestamp, ok := c.HeadTimestamp(ctx, q.object); ok {
			write(float64(timestamp), q.values...)
		}
	}
}
