package sweep

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/dispatch"
	"github.com/warrenmq/warren/broker/internal/flow"
	"github.com/warrenmq/warren/broker/internal/proposer"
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
	expireBytes         = 4096    // estimated size of an Expire command

	expiryInterval  = 100 * time.Millisecond // interval between checks for expired messages
	expiryIdle      = time.Second            // the same for a queue whose expired messages are all unacknowledged
	releaseInterval = 50 * time.Millisecond  // interval between checks for due delayed messages
	corruptionRetry = 5 * time.Second        // interval between reads of a corrupt queue
)

// Env holds the dependencies of a Sweeper.
type Env struct {
	Machine *fsm.Machine
	Clock   *proposer.Clock
	Logger  *slog.Logger
	Flow    *flow.Controller
	System  *proposer.Queue // receives all of the Sweeper's commands
	Term    uint64
	Ended   <-chan struct{} // closed when the leadership ends
	// Dispatcher returns a queue's dispatcher, or nil if the queue has none yet.
	Dispatcher func(queue uint64) *dispatch.Dispatcher
}

// Sweeper runs the background tasks of one leadership that move or remove messages. Safe for
// concurrent use.
type Sweeper struct {
	env Env

	uploads  atomic.Uint64      // counter that numbers the uploads of large bodies
	died     chan struct{}      // capacity 1; signals that there are new dead letters
	overfull chan struct{}      // capacity 1; signals that a queue exceeds its length limit
	waiters  chan chan struct{} // carries channels to close after the next step of dead-letter routing

	mu sync.Mutex
	// idle holds the queues whose expired messages are all unacknowledged, with the time to check
	// them again. Guarded by mu.
	idle map[uint64]time.Time
}

// New returns a Sweeper that does nothing until Start is called.
func New(env Env) *Sweeper {
	return &Sweeper{
		env:      env,
		died:     make(chan struct{}, 1),
		overfull: make(chan struct{}, 1),
		waiters:  make(chan chan struct{}, 64),
		idle:     map[uint64]time.Time{},
	}
}

// Start starts the tasks, each on a goroutine created by spawn. They run until ctx ends.
func (s *Sweeper) Start(ctx context.Context, spawn func(func())) {
	spawn(func() { s.expireMessages(ctx) })
	spawn(func() { s.routeDeadLetters(ctx) })
	spawn(func() { s.releaseDelayed(ctx) })
	spawn(func() { s.trimQueues(ctx) })
}

// Applied wakes the tasks for which an applied entry has created work. It does not block.
func (s *Sweeper) Applied(a *fsm.Applied) {
	if a.Overfull {
		signal(s.overfull)
	}
	if len(a.Dying) > 0 {
		signal(s.died)
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
