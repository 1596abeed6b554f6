package dispatch

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/limit/consumerlag"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/broker/internal/limit/replay"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/fsm"
)

// Env holds the dependencies that all dispatchers of a leadership share.
type Env struct {
	Machine  *fsm.Machine
	Clock    *proposer.Clock
	Logger   *slog.Logger
	Outgoing *connio.Budget   // output budget for large messages
	Indexes  fairshare.Memory // for the lists of fair keys and groups

	System *proposer.Queue // submission queue for consumer presence and auto-acks
	Claims *proposer.Queue // submission queue for claims and marks; must come from NewPriorityQueue

	Consumers *atomic.Int64  // gauge of the joined consumers
	Missed    *atomic.Uint64 // counter of Dispatcher.Missed over all streams

	Term  uint64          // of the leadership
	Began time.Time       // start of the leadership
	Ended <-chan struct{} // closed when the leadership ends
	// LeaseValid reports whether the leader may deliver without a verification (rule 10).
	LeaseValid func() bool
	// Go runs a function on a goroutine that the leadership waits for. It may be called with any
	// locks.
	Go func(func())
	// Schedule applies an fsm.Schedule for the messages in some runs of a queue, and returns how many
	// claimed ones have left it. It returns when none is in flight, or the leadership has ended.
	Schedule func(queue uint64, runs []fsm.Run) (claimed int)
	// ReportCorruption is called when a queue cannot be read. It must not block.
	ReportCorruption func()
	Unrepairable     Unrepairable
	// NotifyCommit makes a node apply the committed entries soon. It must not block.
	NotifyCommit func(server string)

	verified    verification
	unacked     unackedTotals
	keptBatches atomic.Int64 // bytes; see streamBatch.keep
	replays     replay.Limits
	watchers    demandWatchers
	withdrawn   atomic.Int32 // calls of WithdrawMarks that are not undone
}

func (e *Env) hasEnded() bool {
	select {
	case <-e.Ended:
		return true
	default:
		return false
	}
}

// superseded reports whether the state has an entry of a later leader. Ended is closed only afterwards.
func (e *Env) superseded() bool {
	_, term := e.Machine.Applied()
	return term > e.Term
}

// Dispatcher delivers the messages of one queue. It tracks the queue's consumers, its
// unacknowledged messages and its read position in the replicated state. It lasts for one
// leadership. Safe for concurrent use.
type Dispatcher struct {
	env    *Env
	queue  fsm.QueueInfo // the queue when the dispatcher was created; use only its immutable fields
	single bool          // x-single-active-consumer is set
	quorum bool          // x-queue-type is quorum
	stream *stream       // nil unless x-queue-type is stream

	loop    connio.Worker
	running atomic.Bool // the delivery loop has consumers or keys to scan; written with mu held

	suspended atomic.Int32         // calls of Suspend that Resume has not undone
	paused    atomic.Bool          // see UpdateRules
	hold      atomic.Pointer[hold] // nil unless Hold is in effect; written with mu held

	mu        combiningLock
	closed    bool
	consumers roundRobin
	active    *Consumer     // the single active consumer; nil until the next delivery
	reported  *Consumer     // the consumer that was last told that it is active
	joining   int           // consumers that are waiting in Join
	retained  int           // see Retain
	present   bool          // a command recording that the queue has consumers was submitted
	exclusive *Consumer     // nil unless an exclusive consumer has joined
	deleting  chan struct{} // closed when a pending auto-delete or if-unused delete ends; nil if none
	frozen    int           // commands in flight that suspend deliveries and reads (rule 3)
	thaws     int           // number of calls of Thaw so far

	reader
	levels        *levelReaders     // nil unless the queue has priorities
	deferred      []deferredMessage // heap of requeued messages that are not due yet
	deferredLimit int               // length of the deferred heap at which removed messages are pruned
	unacked       runSet            // delivered messages whose settlement is not applied yet
	requeuing     runSet            // the part of unacked whose requeue is in flight
	lastAdopted   uint64            // highest sequence that Adopt made unacknowledged; 0 for none
	autoAcked     uint64            // position of the last auto-ack command in Env.System
	groups        *groups           // nil unless the queue has message groups

	limits     *deliveryLimits // nil unless the queue has fsm.DeliveryRules
	fair       *fairKeys       // nil unless it has a fair-key
	index      fairshare.Share // the memory of fair or groups
	lastPruned time.Time       // see pruneIndex
	unfinished bool            // this batch has stopped listing messages only to release mu

	zeroTTLMark uint64 // messages with a TTL of zero up to this sequence are expired
	ttlVersion  uint64 // Machine.LifetimesVersion when the buffered messages were read
	skipped     skippedExpired
	early       earlyMessages

	draining   map[*Consumer]struct{} // see Consumer.Drain
	drainWaits bool                   // one of them waits for a verification of the leadership
	atEnd      bool                   // the last read of this batch found no message, not even one that must wait

	claims *claimState // nil unless the queue has a length limit
	marks  markState

	delivered     uint64 // number of messages delivered
	lastDelivered uint64 // value of delivered at the last call of ReleaseIfIdle
	lastSize      int    // body size of the last message delivered
	overBudget    bool   // the next message is waiting for the output budget

	meter    traffic.Meter        // needs no lock
	governor consumerlag.Governor // needs no lock
	stalls   stallClock

	readErr error     // the last read error; nil if the queue is readable
	retryAt time.Time // when to read again after readErr
	corrupt skippedCorrupt
}

// New returns a Dispatcher for a queue. It starts no goroutine until a consumer joins.
func New(env *Env, q fsm.QueueInfo) *Dispatcher {
	d := &Dispatcher{
		env:         env,
		queue:       q,
		single:      q.SingleActiveConsumer(),
		quorum:      q.Quorum(),
		reader:      reader{cursor: q.FirstLive},
		zeroTTLMark: q.Next - 1,
	}
	if q.Limited {
		d.claims = newClaimState()
	}
	if q.Prioritized() {
		d.levels = &levelReaders{}
	}
	if q.Stream() {
		d.stream = newStream()
	}
	d.groups, d.index = newGroups(d), env.Indexes.NewShare(q.Vhost)
	if q.Paused || len(q.Definition) > 0 {
		rules := env.Machine.DeliveryRules(q.Number)
		d.paused.Store(rules.Paused)
		d.setRules(rules)
		d.early.possible = env.Machine.Schedules(q.Number)
	}
	d.unacked.total = env.unacked.join(q.Vhost)
	return d
}

// Queue describes the queue as it was when the dispatcher was created. Only the immutable fields
// are current, and the caller must not modify the result.
func (d *Dispatcher) Queue() *fsm.QueueInfo { return &d.queue }

// Governor returns what paces the queue's publishers. The dispatcher reports its deliveries to it.
func (d *Dispatcher) Governor() *consumerlag.Governor { return &d.governor }

// Quorum reports whether the queue was declared with x-queue-type quorum.
func (d *Dispatcher) Quorum() bool { return d.quorum }

// SingleActive reports whether the queue was declared with x-single-active-consumer.
func (d *Dispatcher) SingleActive() bool { return d.single }

// InUse reports whether the queue has consumers or unacknowledged messages.
func (d *Dispatcher) InUse() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.consumers.n+d.joining+d.retained+d.unacked.n > 0
}

// AreUnacked reports for each sequence whether that message is unacknowledged.
func (d *Dispatcher) AreUnacked(sequences []uint64) []bool {
	unacked := make([]bool, len(sequences))
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, sequence := range sequences {
		unacked[i] = d.unacked.has(sequence)
	}
	return unacked
}

// Wake makes the delivery loop check for deliverable messages. It does not block.
func (d *Dispatcher) Wake() {
	if d.running.Load() && d.loop.Wake() {
		d.env.Go(d.run)
	}
}

// Counts returns the numbers of unacknowledged messages and of consumers.
func (d *Dispatcher) Counts() (unacked uint64, consumers int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return uint64(d.unacked.n), d.consumers.n
}

// Close stops the dispatcher. If deleted is set, the queue was deleted and the consumers' sinks are
// told. It does not block.
func (d *Dispatcher) Close(deleted bool) {
	d.mu.Do(func() {
		if d.closed {
			return
		}
		d.closed = true
		d.dropAllReadAhead() // a get would wait for its marks
		if d.marks.timer != nil {
			d.marks.timer.Stop()
		}
		d.env.unacked.leave(&d.unacked)
		d.fair = nil
		d.index.Resize(0)
		consumers := d.consumers.all()
		d.consumers, d.active, d.reported = roundRobin{}, nil, nil
		d.env.Consumers.Add(-int64(len(consumers)))
		d.Wake()
		for _, c := range consumers {
			if c.Reader != nil {
				close(c.Reader.stopped)
			}
		}
		if deleted {
			for _, c := range consumers {
				c.leavePool()
				c.Sink.QueueDeleted()
			}
		}
	})
}
