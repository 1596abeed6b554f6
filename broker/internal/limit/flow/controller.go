package flow

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/cluster"
)

// Resources is a set of resources whose watermark is exceeded.
type Resources uint8

// The resources that have watermarks.
const (
	Memory Resources = 1 << iota
	Disk
)

// String returns the text that RabbitMQ sends in connection.blocked, or "" for the empty set.
func (r Resources) String() string {
	return [...]string{"", Memory: "low on memory", Disk: "low on disk", Memory | Disk: "low on memory & disk"}[r]
}

// Node is the part of a Raft node that a Controller uses to exchange alarms.
type Node interface {
	Self() cluster.Member
	Voters() []string
	Leadership() cluster.Leadership
	LeadershipChanged() <-chan struct{}
	HandleStream(kind cluster.StreamKind, handler func(from cluster.Member, c net.Conn))
	DialStream(ctx context.Context, server string, kind cluster.StreamKind) (net.Conn, error)
}

// Controller blocks publishes while a watermark is exceeded, and throttles them through its Pacer
// while one is near. Safe for concurrent use.
type Controller struct {
	log        *slog.Logger
	watermarks Watermarks // as configured; see currentWatermarks
	node       Node
	leading    func() bool
	alarms     *alarms
	pacer      *Pacer
	largest    largestHolding

	limits  atomic.Pointer[limits] // nil until SetLimits is called
	recheck chan struct{}          // WatchWatermarks receives from it between two checks

	featureLevel  func() uint16
	smallest      atomic.Pointer[budget] // nil until the watermarks are first checked
	votersBacklog atomic.Uint64
	unreported    atomic.Int64 // bytes; see ExpectBacklog

	blocked atomic.Bool // publishes are blocked, that is, reason is not empty

	mu      sync.Mutex
	reason  string        // guarded by mu
	low     Resources     // guarded by mu
	changed chan struct{} // closed and replaced when the alarm changes; guarded by mu
}

// New returns a Controller that does not block or throttle until WatchWatermarks runs. leading
// reports whether this node is the leader.
func New(log *slog.Logger, w Watermarks, leading func() bool) *Controller {
	return &Controller{log: log, watermarks: w, leading: leading, recheck: make(chan struct{}),
		alarms: newAlarms(), pacer: NewPacer(), changed: make(chan struct{})}
}

// Attach connects the Controller to its node and starts to accept the alarms of other nodes. Call
// it once, before WatchWatermarks and ReportAlarms.
func (c *Controller) Attach(node Node, featureLevel func() uint16) {
	c.node, c.featureLevel = node, featureLevel
	c.alarms.node = node.Self().NodeID
	node.HandleStream(streamAlarms, c.receiveAlarms)
}

// Pacer returns the Pacer that the Controller adjusts.
func (c *Controller) Pacer() *Pacer { return c.pacer }

// Blocked reports whether publishes are blocked. It is a single atomic load.
func (c *Controller) Blocked() bool { return c.blocked.Load() }

// Low returns the resources for which publishes are blocked.
func (c *Controller) Low() Resources {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.low
}

func (c *Controller) set(reason string, low Resources) (changed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reason == reason && c.low == low {
		return false
	}
	c.reason, c.low = reason, low
	c.blocked.Store(reason != "")
	close(c.changed)
	c.changed = make(chan struct{})
	return true
}

// State returns why publishes are blocked, or "" if they are not, and a channel that is closed when
// that changes.
func (c *Controller) State() (reason string, changed <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.reason, c.changed
}

// Wait blocks while publishes are blocked. It also returns nil when ended is closed.
func (c *Controller) Wait(ctx context.Context, ended <-chan struct{}) error {
	for c.blocked.Load() {
		reason, changed := c.State()
		if reason == "" {
			return nil
		}
		select {
		case <-changed:
		case <-ended:
			return nil // the caller's submission will fail with the cause
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
