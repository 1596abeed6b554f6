package broker

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/internode/members"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/metering"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/limit/waits"
	"github.com/warrenmq/warren/broker/internal/stats/census"
	"github.com/warrenmq/warren/broker/internal/stats/latency"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

// Stats holds the broker's metrics. Counters are cumulative since the process started, and gauges
// are current. Views is the number of queue dispatchers.
type Stats struct {
	Connections, Channels, Consumers, Views int64

	Blocked bool // an alarm is blocking publishes
	// PublishWaitSeconds is how long connections' publishes have waited, by reason.
	PublishWaitSeconds map[string]float64

	// Publishes, Confirms and Returned count the messages that were submitted, confirmed and
	// returned as unroutable.
	Publishes, Confirms, Returned         uint64
	Deliveries, Redeliveries, Acks, Nacks uint64
	Entries, Commands, EntryBytes         uint64 // totals over the log entries that this node proposed
	Refused                               uint64 // requests answered with an error
	// RepliesDropped counts the direct replies that were addressed to a live requester and not
	// delivered.
	RepliesDropped                        uint64
	EventsDropped                         uint64 // events that did not fit in the leader's buffer
	TraceDropped                          uint64 // steps and messages that traces and spans omitted because of a limit
	ConnectionsOpened, ConnectionsRefused uint64
	// PublishesDropped counts the publishes without confirms that were dropped because their channel
	// or connection was closing.
	PublishesDropped uint64
	// StreamMissed counts the messages that retention removed before a stream's consumer read them,
	// once for each consumer.
	StreamMissed uint64

	CorruptMessages         int    // stored messages that are known to be corrupt on this node
	Corruptions             uint64 // corrupt places found in this node's message files
	Repairs, RepairFailures uint64 // attempts to replace this node's state with a peer's

	Resumable ResumableStats

	ClockOffset time.Duration // see Broker.ClockErrors

	Commit Histogram // from proposing an entry to applying it
	Apply  Histogram // time to apply one entry, also on followers
	Wait   Histogram // from submitting a command to proposing it
}

// ResumableStats describes the AMQP connections that this node holds across leader changes.
type ResumableStats struct {
	Held    int    // open connections, including those that are logging in
	Resumed uint64 // connections that continued under a new leader, once for each change
	// These count the connections that were closed because they could not resume: no leader served
	// this node in time; the node was late for a new leader; the leader did not know which requests
	// had taken effect; or it refused them for another reason.
	NoLeader, Late, OutcomeUnknown, Refused uint64

	LastPause time.Duration // from the last contact with the previous leader until the next one served
	Linked    bool          // a leader is serving this node
}

// Histogram is a snapshot of a latency distribution. Counts[i] is the number of observations above
// Bounds[i-1] and at most Bounds[i] seconds; the last count has no upper bound.
type Histogram struct {
	Bounds []float64
	Counts []uint64
	Sum    float64
}

func snapshot(h *latency.Histogram) Histogram {
	bounds, counts, sum := h.Snapshot()
	return Histogram{Bounds: bounds, Counts: counts, Sum: sum}
}

// counters holds the live values behind Stats.
type counters struct {
	connections, channels, consumers               atomic.Int64
	publishes, returned, repliesDropped            atomic.Uint64
	eventsDropped, streamMissed, traceDropped      atomic.Uint64
	deliveries, redeliveries, acks, nacks          atomic.Uint64
	refused, connectionsOpened, connectionsRefused atomic.Uint64
	publishesDropped                               atomic.Uint64
	apply                                          latency.Histogram
	log                                            proposer.Stats
	totals                                         census.Totals
	history                                        traffic.History
	waits                                          waits.Totals

	queues metering.QueueCounters // at the end of the last leadership; only leadership.run uses it
}

// countSettled counts n deliveries from one queue that the client settled.
func (ch *Channel) countSettled(kind fsm.SettleKind, d *dispatch.Dispatcher, n int) {
	c := ch.session.stats
	if kind != fsm.Acknowledge {
		c.nacks.Add(uint64(n))
		return
	}
	c.acks.Add(uint64(n))
	ch.meter.Add(traffic.Ack, n)
	d.Meter().Add(traffic.Ack, n)
}

// Stats returns the broker's current metrics.
func (b *Broker) Stats() Stats {
	c := &b.stats
	s := Stats{
		Connections: c.connections.Load(), Channels: c.channels.Load(), Consumers: c.consumers.Load(),
		Publishes: c.publishes.Load(), Confirms: c.log.Confirms.Load(), Returned: c.returned.Load(),
		Deliveries: c.deliveries.Load(), Redeliveries: c.redeliveries.Load(), Acks: c.acks.Load(),
		Nacks:   c.nacks.Load(),
		Entries: c.log.Entries.Load(), Commands: c.log.Commands.Load(),
		EntryBytes: c.log.EntryBytes.Load(), Refused: c.refused.Load(),
		ConnectionsOpened: c.connectionsOpened.Load(), ConnectionsRefused: c.connectionsRefused.Load(),
		RepliesDropped: c.repliesDropped.Load(), PublishesDropped: c.publishesDropped.Load(),
		EventsDropped: c.eventsDropped.Load(),
		TraceDropped:  c.traceDropped.Load(),
		StreamMissed:  c.streamMissed.Load(),
		Commit:        snapshot(&c.log.Commit), Wait: snapshot(&c.log.Wait), Apply: snapshot(&c.apply),
	}
	s.Blocked, s.ClockOffset = b.flow.Blocked(), b.wallClocks.Offset()
	s.PublishWaitSeconds = c.waits.Seconds()
	if b.machine != nil {
		corruption := b.machine.Corruption(0)
		s.CorruptMessages, s.Corruptions = corruption.Messages, corruption.Found
	}
	s.Repairs, s.RepairFailures = b.repairer.Counts()
	if local := b.resumption.holder.Load(); local != nil {
		h := (*local).Stats()
		s.Resumable = ResumableStats{Held: h.Held, Resumed: h.Resumed, LastPause: h.LastPause, Linked: h.Linked,
			NoLeader: h.Lost[link.LostNoLeader], Late: h.Lost[link.LostLate],
			OutcomeUnknown: h.Lost[link.LostReceipts], Refused: h.Lost[link.LostRefused]}
	}
	if l := b.current.Load(); l != nil {
		l.mu.Lock()
		s.Views = int64(len(l.dispatchers))
		l.mu.Unlock()
	}
	return s
}

// Now returns the real time as a majority of the nodes' clocks shows it, as far as this node knows.
func (b *Broker) Now() time.Time { return b.clock.Wall().Add(b.wallClocks.Offset()) }

// ClockErrors returns how far the cluster's timestamps are ahead of this node's wall clock. On the
// leader, turnedBack is how far a majority's wall clocks are before a time in the stored data.
func (b *Broker) ClockErrors() (offset, turnedBack time.Duration) {
	if b.serving() != nil {
		turnedBack = b.clock.TurnedBack()
	}
	return b.wallClocks.Offset(), turnedBack
}

// ObserveApply records how long the state machine took to apply a log entry.
func (b *Broker) ObserveApply(took time.Duration) { b.stats.apply.Observe(took) }

// Refused counts a request that was answered with an error.
func (b *Broker) Refused() { b.stats.refused.Add(1) }

// DroppedPublish counts a publish in Stats.PublishesDropped.
func (b *Broker) DroppedPublish() { b.stats.publishesDropped.Add(1) }

// Returned counts a message that was returned as unroutable.
func (b *Broker) Returned() { b.stats.returned.Add(1) }

// Rejected counts a refused connection.
func (b *Broker) Rejected() { b.stats.connectionsRefused.Add(1) }

// Status returns the status of the cluster as seen from this node. Members that do not answer are
// reported as unreachable, which is not an error.
func (b *Broker) Status(ctx context.Context) (native.ClusterStatus, error) {
	at := b.node.Leadership()
	s := native.ClusterStatus{ClusterID: b.node.ClusterID(), NodeID: b.node.Self().NodeID,
		Leader: at.Leader.NodeID, Term: at.Term}
	for _, m := range members.MarkDrained(ctx, b.node, members.Poll(ctx, b.node)) {
		s.Members = append(s.Members, members.Describe(m))
		s.FeatureLevel = max(s.FeatureLevel, m.FeatureLevel)
	}
	s.FeatureLevel = max(s.FeatureLevel, b.machine.FeatureLevel()) // this node may not be a member
	return s, nil
}
