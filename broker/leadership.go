package broker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/permit"
	"github.com/warrenmq/warren/broker/internal/internode/members"
	"github.com/warrenmq/warren/broker/internal/leader/browse"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/events"
	"github.com/warrenmq/warren/broker/internal/leader/follow"
	"github.com/warrenmq/warren/broker/internal/leader/largebody"
	"github.com/warrenmq/warren/broker/internal/leader/metering"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/leader/sweep"
	"github.com/warrenmq/warren/broker/internal/leader/term"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/broker/internal/limit/quota"
	"github.com/warrenmq/warren/fsm"
)

// leadership holds everything that lives for one term in which this node is the leader: the
// proposer, the dispatchers and the sessions. Any change of term ends it (rule 1). Resumable
// sessions then continue under the next leadership, and other connections are closed.
type leadership struct {
	// These outlive the leadership.
	node            Node
	machine         *fsm.Machine
	log             *sessionLog
	clock           *proposer.Clock
	flow            *flow.Controller
	stats           *counters
	control         *accessControl
	permits         permit.Env
	lastNumbers     *lastNumbers
	replyBacklog    *connio.Budget
	nodeName        func(id string) string
	consumerTimeout time.Duration // see Config
	defaults        Defaults

	term        uint64
	began       time.Time
	predecessor string        // Raft server ID of the previous leader; "" if unknown
	leaderless  time.Duration // how long the cluster had no leader before this leadership
	proposer    *proposer.Proposer
	system      *proposer.Queue // submission queue for the broker's own commands
	dispatchEnv *dispatch.Env
	sweeper     *sweep.Sweeper
	events      *events.Publisher
	tracing     *follow.Hub
	duties      *term.Duties
	auditor     *term.Auditor
	reader      *browse.Reader
	ready       atomic.Bool
	restoring   atomic.Bool     // a restore has begun, so no client is served until the leadership restarts
	context     context.Context // ends with the leadership
	cancel      context.CancelFunc
	failed      chan struct{} // closed by fail or restart
	failOnce    sync.Once
	work        sync.WaitGroup // all goroutines of the leadership
	starting    sync.Mutex     // a leaf
	stopped     bool           // like closed, but guarded by starting

	mu          sync.Mutex
	closed      bool                            // guarded by mu
	dispatchers map[uint64]*dispatch.Dispatcher // by queue number; guarded by mu
	sessions    map[fsm.Session]*Session        // guarded by mu
	lastSession uint64                          // the last session number; guarded by mu

	revoked atomic.Pointer[chan struct{}] // closed when the last revokeLater has finished

	vhostSettings chan struct{} // see lockVhostSettings

	usage *quota.Usage

	ledger       metering.Ledger
	queues       *metering.Queues
	heads        *metering.Heads
	sampler      *metering.Sampler
	online       *members.Online
	queueOffsets metering.QueueCounters // written before ready is set

	parametersChanged chan struct{} // capacity 1; see ParameterWatch

	sessionShares *fairshare.Counter // divides maxSessions among tenants

	links       links
	clients     clientSessions
	replies     replies
	uploads     *largebody.Gate
	hasTimeouts atomic.Bool                     // some consumer has had an acknowledgement timeout
	hasTokens   atomic.Bool                     // some session has logged in with a token
	rates       atomic.Pointer[flow.RateLimits] // nil if no rate is limited; written with mu held
}

// lastNumbers remembers the last batch and session numbers of a term, so that a leadership that
// restarts within the term does not reuse them.
type lastNumbers struct {
	mu                   sync.Mutex
	term, batch, session uint64 // guarded by mu
}

func (n *lastNumbers) get(term uint64) (batch, session uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.term == term {
		return n.batch, n.session
	}
	return 0, 0
}

func (n *lastNumbers) set(term, batch, session uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.term, n.batch, n.session = term, batch, session
}

// beforeResults puts the permissions, rate limits and length limits that a log entry changed into
// effect, before the client that set them is answered.
func (l *leadership) beforeResults(a *fsm.Applied) {
	l.endDisplaced(a.Displaced)
	if a.Access {
		l.accessChanged(a.Users)
		l.proposer.ForgetDeletedVhosts()
	}
	l.links.invalidateTargets(a.Access, l.machine.ExchangesVersion())
	if a.Parameters {
		l.replies.shovels.Invalidate()
	}
	if a.Resources {
		l.updateRateLimits()
	}
	for _, number := range a.Limited {
		l.limitsChanged(number)
	}
}

// afterResults triggers the background work that an applied entry calls for.
func (l *leadership) afterResults(a *fsm.Applied) {
	l.wakeDispatchers(a.Grown)
	l.closeDeleted(a.Deleted)
	l.sweeper.Applied(a)
	if a.Parameters {
		l.notifyParameters()
	}
}

// run starts the leadership and performs maintenance until it is closed. It calls announce once
// clients are served.
func (l *leadership) run(prepare prepareFunc, announce func()) {
	l.work.Go(l.proposer.Run)
	l.work.Go(l.proposer.DeliverResults)
	l.work.Go(l.dispatchEnv.Verifier(func() error { return l.verify(l.context) }))
	defer l.tracing.Close()
	defer l.work.Wait()
	if err := l.begin(l.context, prepare); err != nil {
		if l.context.Err() == nil {
			l.log.Error("failed to start leadership", "term", l.term, "error", err)
			l.fail(err)
		}
		return
	}
	l.updateRateLimits()
	l.queueOffsets = l.queues.Offsets(l.stats.queues)
	defer func() { l.stats.queues = l.queues.Save(l.queueOffsets, l.restoring.Load()) }()
	l.start(func() { l.sampler.Run(l.context) })
	l.ready.Store(true)
	close(l.links.serving)
	l.log.Info("serving clients", "term", l.term)
	announce()
	l.sweeper.Start(l.context, l.start)
	l.start(func() { l.events.Run(l.context) })
	l.start(func() { l.duties.WatchFeatureLevel(l.context) })
	l.start(func() { l.duties.WatchClocks(l.context) })
	l.start(func() { l.duties.BoundTrash(l.context, func() bool { return !l.isCounted() }) })
	if node, ok := l.node.(handOverNode); ok {
		l.start(func() { node.HandOverIfSlow(l.context, l.pause) })
	}
	l.maintain(l.context)
}

// prepareFunc is the type of Config.Prepare.
type prepareFunc func(ctx context.Context, i *Importer, cold bool) error

// begin prepares the replicated state for this term (rules 11 to 14), and resumes sessions. No client
// is served before it returns. prepare may be nil.
func (l *leadership) begin(ctx context.Context, prepare prepareFunc) error {
	records, cold, err := l.duties.Begin(ctx)
	if err != nil {
		return err
	}
	l.control.defaultLogin.StoreAsLeader(ctx, l.system.Call)
	sessions, err := l.collectSessions(ctx, records)
	if err != nil {
		return fmt.Errorf("collect the sessions of other nodes: %w", err)
	}
	if err := l.duties.CleanUp(ctx, cold); err != nil {
		return err
	}
	l.tracing.Start(ctx, l.start)
	l.awaitClients()
	l.adopt(sessions)
	l.start(func() { l.clients.absent.Run(ctx) })
	l.duties.RenewUnused(l.leaderless)
	l.duties.ScaleLimits(ctx)
	if prepare == nil {
		return nil
	}
	return prepare(ctx, l.newImporter(l.system), cold)
}

// fail marks the leadership as failed because an entry's outcome is unknown. The broker then closes
// it.
func (l *leadership) fail(err error) {
	l.failOnce.Do(func() {
		l.log.Warn("outcome of a log entry is unknown; restarting the leadership", "term", l.term, "error", err)
		close(l.failed)
	})
}

// restart has the broker close the leadership and start a new one.
func (l *leadership) restart() { l.failOnce.Do(func() { close(l.failed) }) }

// close ends the leadership. It ends every session and fails every pending command.
func (l *leadership) close() {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return
	}
	l.starting.Lock()
	l.cancel() // first, so that attachments pass on no error that the following steps cause
	l.stopped = true
	l.starting.Unlock()
	l.closed = true
	dispatchers, sessions := slices.Collect(maps.Values(l.dispatchers)), slices.Collect(maps.Values(l.sessions))
	session := l.lastSession
	l.mu.Unlock()
	l.ready.Store(false)
	l.proposer.Close()
	l.lastNumbers.set(l.term, l.proposer.LastBatch(), session)
	for _, s := range sessions {
		s.end("")
	}
	for _, d := range dispatchers {
		d.Close(false)
	}
	l.links.cancel()
}

func (l *leadership) isClosed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closed
}

// start runs f in a goroutine that is awaited when the leadership ends. It does nothing once the
// leadership is closed. The caller may hold any lock.
func (l *leadership) start(f func()) {
	l.starting.Lock()
	defer l.starting.Unlock()
	if !l.stopped { // the proposer is still running, so work.Wait has not returned
		l.work.Go(f)
	}
}

// dispatcher returns a queue's dispatcher, creating it on first use. It returns nil if the queue
// does not exist or the leadership is closed.
func (l *leadership) dispatcher(number uint64) *dispatch.Dispatcher {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil
	}
	d := l.dispatchers[number]
	if d == nil {
		if info, ok := l.machine.QueueByNumber(number); ok {
			d = dispatch.New(l.dispatchEnv, info)
			l.dispatchers[number] = d
			l.usage.CountDispatcher(info.Vhost, 1)
		}
	}
	return d
}

// existingDispatcher returns a queue's dispatcher, or nil if it has none yet.
func (l *leadership) existingDispatcher(number uint64) *dispatch.Dispatcher {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dispatchers[number]
}

// wakeDispatchers wakes the dispatchers of queues that received messages.
func (l *leadership) wakeDispatchers(numbers []uint64) {
	if len(numbers) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, n := range numbers {
		if d := l.dispatchers[n]; d != nil {
			d.Wake()
		}
	}
}

// closeDeleted closes the dispatchers of deleted queues, which cancels their consumers.
func (l *leadership) closeDeleted(numbers []uint64) {
	for _, n := range numbers {
		l.mu.Lock()
		d := l.dispatchers[n]
		delete(l.dispatchers, n)
		l.mu.Unlock()
		if d != nil {
			l.usage.CountDispatcher(d.Queue().Vhost, -1)
			d.Close(true)
		}
	}
}

// limitsChanged handles a change of a queue's limits or delivery rules. If the queue now has a
// length limit, its dispatcher starts to claim messages in the log before delivering them, so that
// the limit cannot drop them.
func (l *leadership) limitsChanged(number uint64) {
	d := l.existingDispatcher(number)
	if d == nil {
		return
	}
	d.UpdateRules()
	if info, ok := l.machine.QueueByNumber(number); ok && info.Limited {
		d.StartClaiming()
	}
}

// age returns the monotonic time since the leadership began.
func (l *leadership) age() time.Duration { return time.Since(l.began) }

func (l *leadership) dispatchersByQueue() map[uint64]*dispatch.Dispatcher {
	copied := map[uint64]*dispatch.Dispatcher{}
	visitInSteps(&l.mu, l.dispatchers, func(number uint64, d *dispatch.Dispatcher) { copied[number] = d })
	return copied
}

func (l *leadership) allDispatchers() []*dispatch.Dispatcher {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Values(l.dispatchers))
}
