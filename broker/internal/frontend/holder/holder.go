package holder

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/webservice"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/internode/link/stream"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

const (
	trimInterval    = 5 * time.Second // at which idle sessions free their buffers
	defaultInFlight = 256 << 20
)

// Node is the part of *cluster.Node that a Holder uses.
type Node interface {
	HandleStream(kind cluster.StreamKind, handler func(from cluster.Member, c net.Conn))
	AwaitedSnapshot(ctx context.Context) (nodeID string)
}

// Replica is the part of this node's *fsm.Machine that a Holder uses. It may lag behind the leader's.
type Replica interface {
	HasDueHeaders() bool
	CheckDueTime(p *fsm.Publish, now int64) fsm.Result
}

// Options holds the dependencies and limits of a Holder.
type Options struct {
	Node    Node
	Replica Replica
	Logger  *slog.Logger
	Service *webservice.Client // nil without HTTP authentication
	Logins  *auth.OpenLogins   // receives those of the leader; may be nil
	// MaxInFlight bounds the bytes of all unanswered publishes, and ReplyMemory those of the direct
	// replies that wait for slow requesters. Zero selects the defaults of broker.Config.
	MaxInFlight, ReplyMemory int
}

// Holder holds the resumable sessions of one node. Safe for concurrent use.
type Holder struct {
	node        Node
	replica     Replica
	log         *slog.Logger
	service     *webservice.Client
	logins      *auth.OpenLogins
	began       time.Time
	acceptor    stream.Acceptor
	maxInFlight int64
	inFlight    atomic.Int64 // bytes of unanswered publishes
	growth      atomic.Int64 // bytes by which the delivery windows exceed link.InitialCredit
	replies     *connio.Budget
	alarm       alarm
	outbox      outbox
	stats       stats
	stopping    atomic.Bool
	work        sync.WaitGroup // goroutines of sessions

	applied atomic.Uint64 // highest log index that is known to be applied
	wake    chan struct{} // capacity 1; makes Run look at the uplink

	snapshotWait atomic.Pointer[snapshotWait] // the latest report; nil before the first

	mu       sync.RWMutex
	sessions map[uint64]*Session // by lane
	lastLane uint64
	uplink   *uplink       // the newest link, which may have ended; nil before the first
	served   *uplink       // the last link that became ready; nil before the first
	paused   time.Duration // total length of the pauses that have ended
	closed   bool
}

// New returns a Holder that accepts the links of leaders. The caller must call Run.
func New(o Options) *Holder {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.MaxInFlight <= 0 {
		o.MaxInFlight = defaultInFlight
	}
	if o.ReplyMemory <= 0 {
		o.ReplyMemory = o.MaxInFlight
	}
	h := &Holder{node: o.Node, replica: o.Replica, log: o.Logger, service: o.Service, logins: o.Logins, began: time.Now(),
		maxInFlight: int64(o.MaxInFlight), replies: connio.NewBudget(o.ReplyMemory), wake: make(chan struct{}, 1),
		sessions: map[uint64]*Session{}}
	h.alarm.changed = make(chan struct{})
	h.outbox.wake = make(chan struct{}, 1)
	h.acceptor.Silence, h.acceptor.Accept, h.acceptor.Ended = maxPause, h.accept, h.streamEnded
	o.Node.HandleStream(link.StreamKind, func(_ cluster.Member, c net.Conn) { h.acceptor.Serve(c) })
	return h
}

// Run serves the sessions until ctx ends. It then ends those that remain.
func (h *Holder) Run(ctx context.Context) {
	h.work.Go(func() { h.outbox.run(ctx) })
	h.work.Go(func() { h.watchSnapshotWait(ctx) })
	h.work.Go(func() { h.reportAlarms(ctx) })
	check, trim := time.NewTicker(checkInterval), time.NewTicker(trimInterval)
	defer check.Stop()
	defer trim.Stop()
	meter := time.NewTicker(socketInterval)
	defer meter.Stop()
	for {
		select {
		case <-h.wake:
			h.advance()
		case <-check.C:
			h.limitPause()
		case <-meter.C:
			h.meterSockets()
		case <-trim.C:
			for _, s := range h.list() {
				s.trim()
			}
		case <-ctx.Done():
			h.close()
			return
		}
	}
}

func (h *Holder) close() {
	h.mu.Lock()
	h.closed = true
	h.mu.Unlock()
	h.acceptor.Close()
	for _, s := range h.list() {
		s.end(reasonStopped)
	}
	h.work.Wait()
}

// BeginShutdown shortens the time for which sessions wait for a leader, so that a node stops quickly
// even if the rest of the cluster has stopped.
func (h *Holder) BeginShutdown() { h.stopping.Store(true) }

// The reasons for which a holder ends a session.
const (
	reasonStopped  = "this node is shutting down; connect to another one"
	reasonNoLeader = "this node has had no contact with a leader for too long; connect again"
)

// list returns all sessions.
func (h *Holder) list() []*Session {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return slices.AppendSeq(make([]*Session, 0, len(h.sessions)), maps.Values(h.sessions))
}

// NoteApplied implements link.Local. It keeps the highest index, because a node that lags behind
// learns the leader's before it applies older entries.
func (h *Holder) NoteApplied(index uint64) {
	for old := h.applied.Load(); index > old && !h.applied.CompareAndSwap(old, index); old = h.applied.Load() {
	}
}

// signal wakes the goroutine that receives from a channel of capacity 1.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
