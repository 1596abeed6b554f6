package sweep

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/cluster/ratelog"
	"github.com/warrenmq/warren/fsm"
)

const (
	// MessageOverhead is the approximate size in bytes of a command that carries a stored message,
	// excluding the message's contents.
	MessageOverhead = 160
	// MinDeadLetterRetry and MaxDeadLetterRetry bound the exponential backoff for unroutable dead
	// letters.
	MinDeadLetterRetry = 5 * time.Second
	MaxDeadLetterRetry = time.Minute

	maxConcurrentQueues = 32      // queues whose dead letters are routed at once
	throttledRate       = 1 << 20 // bytes per second that are moved while publishes are blocked
	trimStep            = 4096    // messages that one Trim command drops
	releaseStep         = 1024    // delayed messages in flight at once
	roundQueues         = 1000    // queues that a task checks in one round
	maxInlineDeadlines  = 2000    // deadlines of one entry that Applied schedules itself
	maxRemoving         = 32_768  // messages after which a task waits for its Expire or Trim commands
	minRemoval          = 16      // messages that such a command counts as at least
	unackedPerMilli     = 100     // unacknowledged messages that delay the next check of an overdue queue by 1 ms
	expireBytes         = 4096    // estimated size of an Expire command

	minPause        = 5 * time.Millisecond   // pause after a round of a task, per message handled
	maxPause        = 20 * time.Millisecond  // the longest such pause
	maxSleep        = time.Hour              // longest wait for a deadline; keeps durations in range
	overdueInterval = time.Second            // interval between commands for a queue that stays overdue
	corruptionRetry = 5 * time.Second        // interval between reads of a corrupt queue
	heldInterval    = 100 * time.Millisecond // interval between checks of an unused queue that is held
	reconnectTime   = time.Second            // see reconnectGrace
)

// Env holds the dependencies of a Sweeper.
type Env struct {
	Machine *fsm.Machine
	Clock   *proposer.Clock
	Logger  *slog.Logger
	Flow    *flow.Controller
	System  *proposer.Queue // receives the commands that carry no message
	Term    uint64
	Ended   <-chan struct{} // closed when the leadership ends
	// Dispatcher returns a queue's dispatcher, or nil if the queue has none yet.
	Dispatcher func(queue uint64) *dispatch.Dispatcher
	// OpenDispatcher is like Dispatcher, but creates one if necessary.
	OpenDispatcher func(queue uint64) *dispatch.Dispatcher
	// Reserve reserves the memory to read a large message and submit it, without waiting. waiter
	// keeps the caller's place in line. A nil function means no limit.
	Reserve func(waiter uint64, bytes int) (release func(), ok bool)

	Unrepairable dispatch.Unrepairable
}

// Sweeper runs the background tasks of one leadership that move or remove messages. Safe for
// concurrent use.
type Sweeper struct {
	env Env

	uploads  atomic.Uint64 // counter that numbers the uploads of large bodies
	died     chan struct{} // capacity 1; signals that there are new dead letters
	overfull chan struct{} // capacity 1; signals that a queue exceeds its length limit
	waiters  chan stepWaiter

	workers   chan struct{} // semaphore for the queues that are routed besides one of each vhost
	throttled chan struct{} // capacity 1; makes all vhosts share throttledRate

	expiry, unused, release *schedule
	longLists               chan []fsm.Deadlines // capacity 1; deadlines that are not in those schedules yet
	grace                   reconnectGrace       // set by Start
	// overdue holds the queues that have an expired deadline but no message to remove, with the time
	// of their next command. Only expireMessages uses it.
	overdue map[uint64]int64
	// largeDue holds, by vhost, the size of a large delayed message that waits for memory. Only
	// releaseBatch uses it.
	largeDue map[uint64]int
	// slow holds, by vhost, the batches that outlasted their round. Only releaseDelayed uses it.
	slow map[uint64]*release
	// corruptDue holds the skipped delayed messages, by queue and sequence. Only releaseDelayed uses it.
	corruptDue map[uint64]map[uint64]bool
	earlyTurns vhostTurns

	mqtt         *schedule // lists vhosts
	mqttBusy     sync.Map  // the vhosts with a step in flight
	refusedWills ratelog.Limiter

	retainedMu sync.Mutex
	retained   map[uint64]Retained // by queue number
}

// New returns a Sweeper that does nothing until Start is called.
func New(env Env) *Sweeper {
	return &Sweeper{
		corruptDue: map[uint64]map[uint64]bool{},
		env:        env,
		died:       make(chan struct{}, 1),
		overfull:   make(chan struct{}, 1),
		waiters:    make(chan stepWaiter, 64),
		workers:    make(chan struct{}, maxConcurrentQueues-1),
		throttled:  make(chan struct{}, 1),
		slow:       map[uint64]*release{},
		expiry:     newSchedule(),
		unused:     newSchedule(),
		release:    newSchedule(),
		mqtt:       newSchedule(),
		longLists:  make(chan []fsm.Deadlines, 1),
		overdue:    map[uint64]int64{},
		retained:   map[uint64]Retained{},
	}
}

// Start starts the tasks, each on a goroutine created by spawn. They run until ctx ends.
func (s *Sweeper) Start(ctx context.Context, spawn func(func())) {
	deadlines := s.env.Machine.AllDeadlines()
	s.addDeadlines(deadlines)
	s.grace.until = s.env.Clock.Now() + reconnectTime.Milliseconds()
	for _, d := range deadlines {
		s.grace.lastQueue = max(s.grace.lastQueue, d.Queue)
	}
	spawn(func() { s.expiry.run(ctx, s.env.Clock, s.expireMessages) })
	spawn(func() { s.unused.run(ctx, s.env.Clock, s.deleteUnused) })
	spawn(func() { s.mqtt.run(ctx, s.env.Clock, s.expireMQTT) })
	spawn(func() {
		s.release.run(ctx, s.env.Clock, s.releaseDelayed)
		for _, b := range s.slow {
			b.free()
		}
	})
	spawn(func() { s.routeDeadLetters(ctx) })
	spawn(func() { s.trimQueues(ctx) })
	spawn(func() { s.addLongLists(ctx) })
}

// Applied wakes the tasks for which an applied entry has created work. It does not block.
func (s *Sweeper) Applied(a *fsm.Applied) {
	if a.Overfull {
		signal(s.overfull)
	}
	if len(a.Dying) > 0 {
		signal(s.died)
	}
	s.addDeadlinesSoon(a.Deadlines)
	for _, number := range a.Deleted {
		s.expiry.expedite(number)
		s.unused.expedite(number)
	}
}

// addDeadlinesSoon leaves a long list, such as that of a policy change, to another goroutine,
// because the results of all clients wait for its caller.
func (s *Sweeper) addDeadlinesSoon(deadlines []fsm.Deadlines) {
	if len(deadlines) > maxInlineDeadlines {
		select {
		case s.longLists <- deadlines:
			return
		default:
		}
	}
	s.addDeadlines(deadlines)
}

func (s *Sweeper) addLongLists(ctx context.Context) {
	for {
		select {
		case deadlines := <-s.longLists:
			s.addDeadlines(deadlines)
		case <-ctx.Done():
			return
		}
	}
}

func (s *Sweeper) addDeadlines(deadlines []fsm.Deadlines) {
	for _, d := range deadlines {
		s.expiry.add(d.Queue, d.Expiry)
		s.unused.add(d.Queue, d.Unused)
		s.release.add(d.Vhost, d.Release)
		s.mqtt.add(d.Vhost, d.MQTT)
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
