package broker

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/internode/defaultlogin"
	"github.com/warrenmq/warren/broker/internal/internode/historysync"
	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/broker/internal/internode/repair"
	"github.com/warrenmq/warren/broker/internal/leader/largebody"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/leader/term"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/connlimit"
	"github.com/warrenmq/warren/cluster/ratelog"
	"github.com/warrenmq/warren/fsm"
)

// Node is the Raft node that a Broker runs on. *cluster.Node implements it.
type Node interface {
	Propose(entry []byte, done func(error))
	Leadership() cluster.Leadership
	LeadershipChanged() <-chan struct{}
	VerifyLeader(ctx context.Context) error
	LeaseValid() bool
	Barrier(ctx context.Context) error
	Self() cluster.Member
	ClusterID() string
	Members() []cluster.Member
	Status(ctx context.Context) []cluster.MemberStatus
	Boots() map[string][16]byte
	BootsRenewed() <-chan struct{}
	Voters() []string
	HandleStream(kind cluster.StreamKind, handler func(from cluster.Member, c net.Conn))
	DialStream(ctx context.Context, server string, kind cluster.StreamKind) (net.Conn, error)
	TransferLeadership(ctx context.Context) error
	Remove(ctx context.Context, nodeID string) error
	Stats() cluster.Stats
}

var _ proposer.TrackingNode = (*cluster.Node)(nil)

// Config configures a Broker. Zero values select the defaults.
type Config struct {
	Logger *slog.Logger
	// NodeName replaces the name under which this node reports itself; see Broker.NodeName. Other
	// nodes do not learn it, so they need a PeerName that agrees.
	NodeName string
	// PeerName, if set, returns the name of another node, by its ID. It must not block.
	PeerName func(id string) string
	// AuditEvery is how often the leader writes its state hash to the log. The default is 10 s.
	AuditEvery time.Duration
	// AbandonedAfter is how long an auto-delete queue that lost its consumers in a leader change
	// waits for one to return (rule 12). The default is 30 s.
	AbandonedAfter time.Duration
	Watermarks     Watermarks
	// MaxInFlight bounds three totals separately, each in bytes over all connections: commands that
	// are not applied yet, requests that wait to run, and deliveries that clients have not read.
	// Each connection may always use a small amount. The default is 256 MiB.
	MaxInFlight int
	// ReplyMemory bounds the bytes of direct replies that wait for slow requesters, over all
	// connections. The default is MaxInFlight.
	ReplyMemory int
	// EntryBytes is the size at which a log entry is full. A larger command shares its entry with at
	// most a few small ones. The default is 1000 KiB; other values are for tests.
	EntryBytes int
	// Overlap allows a full log entry to be proposed while the previous one is still in flight,
	// even when messages are being consumed. It is for tests.
	Overlap bool
	// MaxSockets limits the network connections of all clients of this node. See Broker.Enter.
	MaxSockets int
	// ConsumerTimeout is how long a delivery may stay unacknowledged before it is requeued and its
	// consumer is cancelled. The x-consumer-timeout of the consumer or queue takes precedence. Zero
	// means no timeout.
	ConsumerTimeout time.Duration
	Defaults        Defaults
	// DefaultUser and DefaultPassword define an administrator with full access to every vhost, until
	// that user is changed or deleted through the API. The cluster stores them when a password is first
	// given, or a new one. An empty field keeps the stored value, which is "guest" at first.
	DefaultUser, DefaultPassword string
	// FastDefaultHash stores DefaultPassword with a hash that is fast to guess. It is for tests.
	FastDefaultHash bool
	// LoopbackUsers may only log in from a loopback address. Nil means "guest"; an empty list
	// restricts no user.
	LoopbackUsers []string
	// RefusedLogins lists kinds of login to refuse: "password", "certificate" and "anonymous" for AMQP
	// and the native protocol, and the same with the prefix "mqtt-". Passwords include tokens, and an
	// anonymous login is one that would otherwise count as guest's. "guest-password" is the
	// password guest over HTTP and the native protocol.
	RefusedLogins []string
	// Anonymous is where clients have full access without a login: "any", "loopback" or "none". If it
	// is "", those on a node's own host have the rights of the login guest with the password guest.
	Anonymous string
	// By default, other hosts need a login for the cluster's state, and the monitoring tag for metrics.
	// StatusLogin requires that tag for both from every client, and StatusOpen requires nothing.
	StatusLogin, StatusOpen bool
	// EventsWithoutTag lets users without the monitoring tag bind to the event exchange.
	EventsWithoutTag bool
	// KeepRevokedShovels only reports a shovel or a federation link whose stored user, who set it, is
	// deleted or lacks the access that it needs. Otherwise it stops.
	KeepRevokedShovels bool
	// Tokens verifies OAuth 2 tokens. If it is nil, none is accepted.
	Tokens auth.TokenVerifier
	// Prepare, if not nil, runs at the start of each leadership, before any client is served. cold
	// tells whether the whole cluster was down. It must not close the Importer. After an error, the
	// leadership starts again.
	Prepare func(ctx context.Context, i *Importer, cold bool) error
	// Timestamps adds the time of arrival to published messages: "missing" keeps the publisher's own
	// values, and "overwrite" replaces them. Any other value adds nothing. See [AddTimestamps].
	Timestamps string
	// ExportSpan, if not nil, receives the spans of messages that have a sampled traceparent header. It
	// is called on one goroutine, and must not block.
	ExportSpan func(Span)
	// SpanRate limits the messages per second that get spans. The default is 1000.
	SpanRate int
	// ClockError returns an offset that is added to the wall clock, so that tests can simulate
	// clock jumps. Nil means no offset.
	ClockError func() time.Duration
}

// Broker serves clients while its node is the leader. It is the state machine's observer: create
// the Broker first, then the machine and the node, then call Attach and Run. Safe for concurrent
// use.
type Broker struct {
	config     Config
	log        *slog.Logger
	clock      proposer.Clock
	wallClocks term.WallClocks
	stats      counters
	flow       *flow.Controller
	repairer   *repair.Repairer

	sockets       atomic.Int64       // open client sockets
	socketShares  *fairshare.Counter // of the sockets whose clients have logged in
	preHandshake  *connlimit.Set
	socketWarning ratelog.Limiter // rate-limits warnings about rejected sockets

	control    accessControl
	sessionLog sessionLog

	waiting  *connio.Budget // memory budget for requests that wait to run
	outgoing *connio.Budget // memory budget for data that waits to be written to clients

	replyBacklog *connio.Budget // memory budget for direct replies that requesters have not read

	node    Node
	machine *fsm.Machine

	current       atomic.Pointer[leadership] // the leadership that is starting or serving; nil on a follower
	lastNumbers   lastNumbers
	resumption    resumption
	importing     chan struct{} // semaphore for the one open Importer
	backups       atomic.Int32  // backups in progress; see maxBackups
	logStreams    atomic.Int32  // see maxLogStreams
	queueRestores atomic.Int32  // at most one runs

	mu      sync.Mutex
	changed chan struct{} // closed when the leader or the serving state changes; guarded by mu
}

// New returns a Broker. It serves no clients until Run is called.
func New(c Config) *Broker {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.AuditEvery == 0 {
		c.AuditEvery = 10 * time.Second
	}
	if c.AbandonedAfter == 0 {
		c.AbandonedAfter = 30 * time.Second
	}
	if c.MaxInFlight <= 0 {
		c.MaxInFlight = defaultInFlight
	}
	if c.ReplyMemory <= 0 {
		c.ReplyMemory = c.MaxInFlight
	}
	if c.EntryBytes <= 0 {
		c.EntryBytes = defaultEntryBytes
	}
	if c.MaxSockets <= 0 {
		c.MaxSockets = fairshare.Scale(defaultSockets, c.Watermarks.Budget)
	}
	if c.Defaults.NewVhost == nil {
		c.Defaults.NewVhost = func(string) []Change { return nil }
	}
	if c.LoopbackUsers == nil {
		c.LoopbackUsers = []string{auth.Guest}
	}
	b := &Broker{
		config:       c,
		log:          c.Logger,
		clock:        proposer.Clock{Offset: c.ClockError},
		socketShares: fairshare.NewCounter("client sockets", c.MaxSockets),
		preHandshake: connlimit.New(fairshare.Scale(maxPreHandshake, c.Watermarks.Budget)),
		sessionLog:   sessionLog{Logger: c.Logger},
		waiting:      connio.NewBudget(c.MaxInFlight),
		outgoing:     connio.NewBudget(c.MaxInFlight),
		replyBacklog: connio.NewBudget(c.ReplyMemory),
		changed:      make(chan struct{}),
		importing:    make(chan struct{}, 1),
		repairer:     repair.New(c.Logger),
	}
	settings := auth.Settings{DefaultUser: c.DefaultUser, DefaultPassword: c.DefaultPassword, FastDefaultHash: c.FastDefaultHash,
		LoopbackUsers: c.LoopbackUsers, RefusedLogins: c.RefusedLogins, Anonymous: c.Anonymous}
	users, audit := auth.NewDirectory(settings), auth.NewAudit(c.Logger)
	b.control = accessControl{users: users, audit: audit, logins: auth.NewAuthenticator(users, c.Tokens, b.catchUp, audit),
		totals: &b.stats.totals, reportLogin: b.reportLogin,
		settings: settings, statusLogin: c.StatusLogin, keepRevokedShovels: c.KeepRevokedShovels}
	if providers, _ := c.Tokens.(auth.Providers); providers.Open != nil {
		b.control.open, providers.Open.Announce = providers.Open, b.announceLogin
	}
	b.flow = flow.New(c.Logger, flow.Watermarks(c.Watermarks), func() bool { return b.current.Load() != nil })
	if c.Watermarks.Budget > 0 {
		b.outgoing.Large = largebody.NewDeliveryPool(b.flow)
		b.waiting.Partials.Limit = c.Watermarks.Budget / 8
		b.waiting.Partials.IsShared = func() bool { return len(b.machine.Vhosts()) > 1 }
	}
	return b
}

// Attach connects the broker to its node and state machine. Call it once, before Run and before any
// front end starts.
func (b *Broker) Attach(node Node, machine *fsm.Machine) {
	b.node, b.machine = node, machine
	if pool := b.outgoing.Large; pool != nil {
		pool.VhostOf = largebody.VhostOfQueue(machine)
	}
	b.clock.Attach(machine.FeatureLevel)
	b.wallClocks.Attach(node, &b.clock)
	b.control.attach(node, machine)
	b.control.defaultLogin = &defaultlogin.Storer{Node: node, Users: b.control.users, FeatureLevel: machine.FeatureLevel,
		Propose: b.propose, Logger: b.log}
	b.control.defaultLogin.Serve()
	b.repairer.Attach(node, machine)
	historysync.Serve(node, &b.stats.history)
	b.flow.SetHoldings(b.holdings)
	b.flow.Attach(node, machine.FeatureLevel)
}

var errReplaced = errors.New("the replicated state was replaced while this node was the leader")

// Applied implements fsm.Observer. It reports whether the broker kept the entry's results for
// waiting callers. It may be called before Attach.
func (b *Broker) Applied(a fsm.Applied) (kept bool) {
	b.clock.NoteApplied(a.Term, a.Clock)
	b.stats.totals.CountEntry(&a)
	auth.NoteApplied(b.control.users, &a)
	if a.Suspect != nil {
		b.repairer.Suspect(*a.Suspect)
	}
	b.resumption.receipts.Add(&a)
	if h := b.resumption.holder.Load(); h != nil {
		(*h).NoteApplied(a.Index)
	}
	l := b.current.Load()
	if l == nil {
		return false
	}
	if a.Replaced {
		// The state was replaced, so entries may have taken effect without reporting a result, and
		// the dispatchers are out of date.
		l.fail(errReplaced)
	}
	return l.proposer.Applied(a)
}

// Run serves clients whenever the node is the leader. It returns after ctx has ended and the last
// leadership has been closed.
func (b *Broker) Run(ctx context.Context) {
	var background sync.WaitGroup
	defer background.Wait()
	if b.control.settings.SetsDefaultLogin() {
		background.Go(func() { b.control.defaultLogin.Run(ctx) })
	}
	background.Go(func() { b.repairer.Run(ctx) })
	background.Go(func() { b.flow.WatchWatermarks(ctx) })
	background.Go(func() { b.flow.ReportAlarms(ctx) })
	background.Go(func() { historysync.Run(ctx, b.node, &b.stats.history) })
	lastLed, predecessor := time.Now(), "" // when this node last knew of a leader, and of which
	for ctx.Err() == nil {
		change := b.node.LeadershipChanged()
		l := b.node.Leadership()
		if !l.Local {
			b.announce()
			select {
			case <-change:
			case <-ctx.Done():
			}
			if l.Server != "" {
				lastLed, predecessor = time.Now(), l.Server
			}
			continue
		}
		clean := b.lead(ctx, l, predecessor, time.Since(lastLed))
		lastLed, predecessor = time.Now(), l.Server
		if !clean {
			select { // pause before retrying, because a leadership transfer may be in progress
			case <-change:
			case <-time.After(leadRetry):
			case <-ctx.Done():
			}
		}
	}
}

// lead serves clients as the leader until the leadership ends. It returns false if serving failed
// while the node may still be the Raft leader. predecessor is the previous leader, if known, and
// leaderless is how long the cluster had none.
func (b *Broker) lead(ctx context.Context, at cluster.Leadership, predecessor string,
	leaderless time.Duration) (clean bool) {
	l := b.newLeadership(at.Term)
	l.predecessor, l.leaderless = predecessor, leaderless
	b.current.Store(l)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		l.run(b.config.Prepare, b.announce)
	}()
	clean = b.watchLeadership(ctx, at, l.failed)
	l.close()
	<-ended
	l.ready.Store(false) // run may have set it after close
	b.current.CompareAndSwap(l, nil)
	b.announce()
	return clean
}

// watchLeadership returns true when the node loses the leadership or ctx ends, and false when
// failed is closed.
func (b *Broker) watchLeadership(ctx context.Context, at cluster.Leadership, failed <-chan struct{}) bool {
	for {
		change := b.node.LeadershipChanged()
		if now := b.node.Leadership(); !now.Local || now.Term != at.Term {
			return true
		}
		select {
		case <-change:
		case <-failed:
			return false
		case <-ctx.Done():
			return true
		}
	}
}

// announce wakes the callers that wait on Changed.
func (b *Broker) announce() {
	b.mu.Lock()
	close(b.changed)
	b.changed = make(chan struct{})
	b.mu.Unlock()
}

// Changed returns a channel that is closed when the broker next starts or stops serving, or learns
// of a new leader.
func (b *Broker) Changed() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.changed
}

// Where describes the current leader, for redirecting clients: its node ID, its client addresses
// (empty when unknown), the term and all members. Serving reports whether this node is the leader
// and accepts clients.
type Where struct {
	Serving bool
	NodeID  string
	Leader  cluster.Addresses
	Term    uint64
	Members []cluster.Member
}

// Where returns this node's knowledge of the current leader.
func (b *Broker) Where() Where {
	at := b.node.Leadership()
	w := Where{Serving: b.serving() != nil, NodeID: at.Leader.NodeID, Leader: at.Leader.Clients,
		Term: at.Term, Members: b.node.Members()}
	if at.Local && !w.Serving { // the leader is not ready for clients yet
		w.Leader = cluster.Addresses{}
	}
	return w
}

// Remove permanently removes the member with the given node ID from the cluster. It fails with
// NotLeader or NoLeader on a follower.
func (b *Broker) Remove(ctx context.Context, nodeID string) error {
	if !b.node.Leadership().Local {
		return b.Refusal()
	}
	return b.node.Remove(ctx, nodeID)
}

// Self returns this node's member record and the cluster ID that clients see, which a recovery does
// not change.
func (b *Broker) Self() (cluster.Member, string) { return b.node.Self(), b.originalClusterID() }

// NodeName returns the name of the node with an ID in the management API, events and metrics. By
// default, that is "warren@" and the ID.
func (b *Broker) NodeName(id string) string {
	if b.config.NodeName != "" && id == b.node.Self().NodeID {
		return b.config.NodeName
	}
	if b.config.PeerName != nil {
		return b.config.PeerName(id)
	}
	return nodeinfo.NamePrefix + id
}

// FeatureLevel returns the cluster's feature level as far as this node has applied the log.
func (b *Broker) FeatureLevel() uint16 { return b.machine.FeatureLevel() }

// serving returns the current leadership if it accepts clients, and nil otherwise.
func (b *Broker) serving() *leadership {
	if l := b.current.Load(); l != nil && l.ready.Load() {
		return l
	}
	return nil
}

// Refusal returns the error for a request to a node that is not serving: NotLeader if another node
// is the leader, and NoLeader otherwise.
func (b *Broker) Refusal() error { return notServing(b.node) }

// notServing implements Broker.Refusal.
func notServing(node Node) error {
	if at := node.Leadership(); !at.Local && at.Server != "" {
		return errorf(NotLeader, "NOT_LEADER - the leader is node '%s' at %s", at.Leader.NodeID,
			at.Leader.Clients.Native)
	}
	return errorf(NoLeader, "NO_LEADER - the cluster currently has no leader; try again")
}
