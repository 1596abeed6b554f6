package shovel

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/cluster/ratelog"
	"github.com/warrenmq/warren/fsm"
)

// The values of Status.State. A shovel in one of the last three is no longer defined.
const (
	Starting   = "starting"
	Running    = "running"
	Terminated = "terminated" // it has failed, and may be waiting to reconnect
	Stopping   = "stopping"   // it is acknowledging its last messages
	Finished   = "finished"   // it has reached src-delete-after
	Deleted    = "deleted"
)

var noSlot = fmt.Sprintf("waiting for a slot: at most %d shovels and federation links run at a time, "+
	"and this vhost has its share; delete another one", maxRunning)

// Status describes a shovel. Only Spec holds passwords.
type Status struct {
	Vhost  fsm.VhostInfo
	Name   string
	Spec   *spec.Spec // nil if the definition is invalid
	State  string
	Since  time.Time // when State last changed
	Reason string    // why no messages move, if that is known
	// Flow is "blocked" during an alarm of the destination, "flow" while the destination refuses
	// messages, and otherwise "running".
	Flow                      string
	SourceURI, DestinationURI string // those last connected to, or else the first ones
	Forwarded, Pending        uint64
	Dropped                   uint64 // messages that have reached no queue; not in Forwarded
	Limited                   bool   // Remaining is known
	Remaining                 uint64 // messages until the shovel finishes, including Pending

	SetterKind, Setter string // see fsm.PutShovel
	Revocation         string // see broker.ParameterWatch.Revocation
	StopCause          string // the deletion or revocation that keeps the shovel from running, or ""

	refused                       string // also while the source is disconnected
	unrouted                      bool   // refused says that a message finds no queue
	lastDrop                      drop
	info                          *fsm.ShovelInfo // nil once the shovel is no longer defined
	sourceVhost, destinationVhost uint64          // where the ends last connected; 0 if remote
}

// drop describes a message that has reached no queue, and was acknowledged nevertheless.
type drop struct {
	route string // see describeUnrouted
	at    time.Time
}

// Refused returns why the destination or one of its queues refuses messages, or "".
func Refused(s *Status) string { return s.refused }

// tracker records and logs the state of one shovel. Safe for concurrent use.
type tracker struct {
	kind     string // "shovel" or "federation link"
	log      *slog.Logger
	failures *ratelog.Limiter // shared by all shovels
	progress *progress
	waiting  atomic.Bool // for a slot

	mu        sync.Mutex
	status    Status        // guarded by mu, as are the following fields
	blocked   func() bool   // of the destination; nil before the first connection
	deferred  func() string // likewise
	refused   string        // why the last send was refused, or ""
	unrouted  bool          // that was a noRoute
	consuming bool
	logged    string // the last failure that was logged
}

func (t *tracker) snapshot() Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	s, p := t.status, t.progress
	s.Flow, s.refused, s.unrouted = "running", t.refused, t.unrouted && t.refused != ""
	if s.refused == "" && t.deferred != nil {
		s.refused = t.deferred()
	}
	switch {
	case t.waiting.Load() && s.State == Terminated:
		s.Reason += "; " + noSlot
	case t.waiting.Load():
		s.Reason = noSlot
	case s.State == Terminated && s.refused != "":
		s.Reason += "; " + s.refused
	case s.State != Running:
	case t.blocked():
		s.Flow, s.Reason = "blocked", "the destination has a memory or disk alarm"
	case s.refused != "":
		s.Flow, s.Reason = "flow", s.refused
	case p.starved.Load():
		s.Reason = "the next message waits for memory that other shovels hold; check their destinations, and slow consumers"
	}
	s.Forwarded, s.Dropped, s.Pending = p.forwarded.Load(), p.dropped.Load(), uint64(max(p.pending.Load(), 0))
	if limit := p.limit.Load(); limit != nil {
		s.Limited, s.Remaining = true, *limit-p.acked.Load()
	}
	return s
}

// recorded returns the status without the fields that snapshot derives.
func (t *tracker) recorded() Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.status
}

func (t *tracker) describe(p *fsm.ShovelInfo, revocation string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.status.info, t.status.SetterKind, t.status.Setter, t.status.Revocation = p, p.SetterKind, p.Setter, revocation
}

// enter changes the state. The caller holds mu.
func (t *tracker) enter(state, reason string) {
	if t.status.State != state {
		t.status.Since = time.Now()
	}
	t.status.State, t.status.Reason = state, reason
}

func (t *tracker) set(state, reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.enter(state, reason)
}

// failed records a failure. It is logged only if it differs from the previous one.
func (t *tracker) failed(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.enter(Terminated, err.Error())
	if t.logged != t.status.Reason {
		t.logged = t.status.Reason
		t.failures.Warn(t.log, t.kind+" failed", "error", t.logged)
	}
}

// sent records the result of a send.
func (t *tracker) sent(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.refused = ""
	if errors.Is(err, errRefused) {
		t.refused = err.Error()
	}
	_, t.unrouted = errors.AsType[noRoute](err)
}

// recordDrop records a message that has reached no queue. It logs the first, and the first after an hour
// without any.
func (t *tracker) recordDrop(m *message) {
	t.mu.Lock()
	defer t.mu.Unlock()
	previous := t.status.lastDrop.at
	t.status.lastDrop = drop{describeUnrouted(m), time.Now()}
	if time.Since(previous) > keepHistory {
		t.failures.Warn(t.log, t.kind+" dropped a message that matches no binding", "exchange", m.exchange,
			"routing_key", m.routingKey)
	}
}

func (t *tracker) destinationOpened(u spec.URI, d destination) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.status.DestinationURI, t.blocked, t.deferred, t.refused = u.String(), d.blocked, d.deferred, ""
	t.status.destinationVhost = d.vhost()
	if t.consuming {
		t.enter(Running, "")
	}
}

func (t *tracker) sourceOpened(u spec.URI, s source) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.status.SourceURI, t.status.sourceVhost = u.String(), s.vhost()
}

func (t *tracker) setConsuming(consuming bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.consuming = consuming; consuming {
		t.enter(Running, "")
	}
}
