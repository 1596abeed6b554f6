package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/gossip"
	"github.com/warrenmq/warren/cluster/internal/logadapter"
	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/internal/storage"
	"github.com/warrenmq/warren/cluster/internal/transport"
	"github.com/warrenmq/warren/cluster/ratelog"
)

// Errors that callers can test for with errors.Is.
var (
	// ErrNotWritten means that the entry is definitely not in the log. It may be proposed again
	// within the same term (rule 6).
	ErrNotWritten = errors.New("not the leader")
	// ErrOutcomeUnknown means that the entry may or may not be committed.
	ErrOutcomeUnknown = errors.New("leadership was lost before the outcome was known")
	// ErrNoLeader means that this node does not know a leader.
	ErrNoLeader = errors.New("no leader is known")
	// ErrClosed means that the node has been shut down.
	ErrClosed = errors.New("the node is shut down")
)

// Node is one member of the cluster. All methods are safe for concurrent use.
type Node struct {
	config   Config
	log      *slog.Logger
	identity *peer.Identity
	server   string // the Raft server id
	boot     [16]byte
	static   peer.Member // of Self, what never changes in this process
	empty    atomic.Bool

	restarted bool // the data directory held Raft state at Open

	stores      *storage.Stores
	streams     *transport.Streams
	transport   *transport.Transport
	eligibility transport.Eligibility
	machine     *machine
	book        *peer.AddressBook
	discovery   discovery
	raft        *raft.Raft
	running     atomic.Pointer[raft.Raft] // the same, for what raft calls while it is being made
	snap        snapshotting

	proposals    chan proposal
	pending      chan pendingProposal // closed by hand
	accepting    acceptances
	inFlight     atomic.Int64
	calls        atomic.Int64  // of raft that somebody waits for, or waited for
	outcomesDone chan struct{} // closed by await at its end
	raftStopped  chan struct{} // closed once raft has stopped
	stopping     chan struct{} // closed at the beginning of Close
	// Closed by Close once this node talks to nobody any more and raft is ending.
	disconnected      chan struct{}
	raftChanged       chan struct{} // raft may have changed; capacity 1
	membershipChanged chan struct{} // membership may have changed; capacity 1

	yielding atomic.Bool // yieldLeadership is at work

	probes map[string]*statusProbe // by server; used by runMembership

	leaderMu      sync.Mutex // guards the two that follow
	leader        Leadership // without Leader
	leaderChanged chan struct{}

	crashMu     sync.Mutex // guards the crash fields
	crashTerm   uint64     // the last term that this node ended by itself
	crashLeader string     // the leader of that term
	crashGrants uint64     // how often this node has confirmed to another that the leader is gone
	crashTimes  []time.Time
	crashOther  time.Time // when a server earlier in line was last told that the leader is gone
	// Servers that have less of the log, with the term whose leader they would replace; made by Open.
	crashBehind map[string]uint64

	barrierTerm atomic.Uint64 // the term whose beginning is applied here
	// What this node knew to be committed when runMembership last looked; 0 at first.
	committed      atomic.Uint64
	removed        atomic.Bool   // the leader says that this node is no member any more
	catchUp        catchUpTarget // of a quarantined node; used by watchLeadership
	knownBoots     atomic.Uint64 // a higher boot counter that a peer told of
	elections      atomic.Uint64
	syncs          atomic.Uint64
	syncTime       atomic.Int64    // nanoseconds
	slowDiskLog    ratelog.Limiter // what is said of a slow disk
	duplicateIDLog ratelog.Limiter // of two nodes with one id
	// When two with one id were first here before there was a cluster; used by maybeBootstrap.
	twinsSince time.Time
	gathered   []string  // who was here when maybeBootstrap last looked, if it had to wait
	gatheredAt time.Time // since when

	ctx    context.Context // of every goroutine; ends in Close
	cancel context.CancelFunc
	runMu  sync.Mutex // guards closed, and wg against a late Add
	closed bool
	wg     sync.WaitGroup

	failOnce  sync.Once
	failed    chan struct{} // closed by fail
	err       error         // written before failed is closed
	closeOnce sync.Once
	closeErr  error
}

// Open loads the data directory, starts listening and joins or forms the cluster. It returns once
// the node is running and does not wait for a leader.
func Open(c Config) (*Node, error) {
	c, err := c.withDefaults()
	if err != nil {
		return nil, err
	}
	n := &Node{config: c, log: c.Logger, proposals: make(chan proposal), pending: make(chan pendingProposal, maxProposals),
		stopping: make(chan struct{}), disconnected: make(chan struct{}), outcomesDone: make(chan struct{}), raftStopped: make(chan struct{}), raftChanged: make(chan struct{}, 1), membershipChanged: make(chan struct{}, 1), leaderChanged: make(chan struct{}),
		failed: make(chan struct{}), probes: map[string]*statusProbe{}, crashBehind: map[string]uint64{}}
	n.book = peer.NewAddressBook(n.isMember)
	n.ctx, n.cancel = context.WithCancel(context.Background())
	_, _ = rand.Read(n.boot[:])
	if err := n.open(); err != nil {
		n.abortOpen()
		return nil, err
	}
	return n, nil
}

func (n *Node) open() error {
	c := n.config
	err := CheckDataDir(c.Files, c.DataDir, c.Commands)
	if err != nil {
		return err
	}
	if n.identity, _, err = peer.OpenIdentity(c.Files, c.DataDir, c.NodeID, n.isMember); err != nil {
		return err
	}
	n.server = n.identity.ServerID()
	id := n.identity.Get()
	n.log = n.log.With("node", id.NodeID)
	n.machine = &machine{fsm: c.FSM, observe: c.ObserveApply, report: c.Report, fatal: n.fail, onInstall: n.checkRestoredState, progress: c.Restoring, log: n.log,
		waitSynced: func(index uint64) bool { return n.stores.WaitSynced(index) }, newestSnapshot: func() uint64 { i, _ := n.stores.NewestSnapshot(); return i }}
	if id.Log != "" && id.Log != c.LogStore { // switching the type would start with an empty log
		n.log.Warn("keeping the existing log store type; changing it requires an empty data directory", "log_store", id.Log, "asked_for", c.LogStore)
		n.config.LogStore = id.Log
	}
	if n.stores, err = storage.Open(n.storageOptions()); err != nil {
		return err
	}
	if id.Log == "" {
		if err := n.identity.Update(func(v *peer.Record) { v.Log = n.config.LogStore }); err != nil {
			return err
		}
	}
	if err := n.stores.UndoPartialBootstrap(); err != nil {
		return fmt.Errorf("recover from an interrupted bootstrap: %w", err)
	}
	used, err := raft.HasExistingState(n.stores.Log, n.stores.Stable, n.stores.Snapshots)
	if err != nil {
		return fmt.Errorf("read the raft state: %w", err)
	}
	if used && id.Boots == 1 {
		return fmt.Errorf("%s holds a Raft log but no identity file: restore that file, or move the whole "+
			"directory aside to join as a new member", c.DataDir)
	}
	n.restarted = used
	n.empty.Store(!used && n.identity.Get().Quarantined == "")

	listener, err := c.Network.Listen(c.RaftAddr)
	if err != nil {
		return fmt.Errorf("listen for other nodes on %s: %w; choose another --raft-addr or stop the process that uses it", c.RaftAddr, err)
	}
	n.streams = transport.NewStreams(n.ctx, transport.StreamOptions{
		Listener: listener, Network: c.Network, Identity: n.identity, Book: n.book, BootID: n.boot,
		Membership: membershipHooks{n}, ProbeTimeout: c.Timing.Election, Logger: n.log, Spawn: n.spawn,
	})
	n.streams.Handle(transport.KindRequest, n.serveRequest)
	n.static = peer.Member{NodeID: id.NodeID, Server: n.server, Raft: or(c.RaftAdvertise, listener.Addr().String()),
		Gossip: or(c.GossipAdvertise, c.GossipAddr), Clients: peer.Addresses(c.Clients), Version: c.Version, Commands: c.Commands}

	if err := n.startDiscovery(); err != nil {
		return err
	}
	n.snap.index, _ = n.stores.NewestSnapshot()
	n.snap.at = time.Now()
	n.snap.bytes = n.stateReport().Bytes
	n.transport = transport.New(n.streams, transport.Options{
		Raft: n.raftState, Log: n.stores, Eligibility: &n.eligibility, SnapshotRate: c.SnapshotRate,
	})
	if reason := n.identity.Get().Quarantined; reason != "" {
		n.eligibility.Quarantined.Store(true)
		n.log.Error("node is quarantined and will not take part in elections until it has caught up", "reason", reason)
	}
	if lost := n.stores.Incomplete(); lost != nil {
		n.markIncomplete(lost)
	}
	tail, found, err := n.stores.PendingReplay(n.snap.index)
	if err != nil {
		return fmt.Errorf("read the end of the log: %w", err)
	}
	if err := n.startRaft(); err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	if found {
		n.spawn(func() { n.logReplay(tail) })
	}
	n.raft.RegisterObserver(raft.NewObserver(nil, false, n.observeRaft))
	n.run()
	return nil
}

func (n *Node) storageOptions() storage.Options {
	c := n.config
	opt := storage.Options{
		Files:          c.Files,
		DataDir:        c.DataDir,
		Identity:       n.identity,
		Logger:         n.log,
		LogStore:       c.LogStore,
		SegmentBytes:   c.SegmentBytes,
		TrailingBytes:  c.SnapshotBytes,
		DiskTimeout:    c.DiskTimeout,
		Stable:         c.Stable,
		Standalone:     c.BootstrapExpect <= 1 && len(n.joinPeers()) == 0,
		Restore:        n.machine.restore,
		Unreadable:     c.Unreadable,
		Incomplete:     n.incomplete,
		IsLeader:       n.isLeader,
		OnFailure:      n.fail,
		Disconnected:   n.disconnected,
		Observe:        n.observeDiskOp,
		OnCorruptFile:  c.DamagedFile,
		OnSnapshotLost: func() { n.machine.logBytes.Add(c.SnapshotBytes) }, // makes a snapshot due
	}
	if fsm, ok := c.FSM.(interface{ Reset() error }); ok {
		opt.Reset = fsm.Reset
	}
	return opt
}

// startRaft starts Raft. NewRaft panics on an unreadable log entry, so the panic is converted to an
// error. Once Raft is running, the watchdog intercepts such read errors.
func (n *Node) startRaft() (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("read the raft log: %v", p)
		}
	}()
	n.raft, err = raft.NewRaft(n.raftConfig(), n.machine, acceptanceLog{n.stores.Log, &n.accepting}, n.stores.Stable, n.stores.RaftSnapshots(), n.transport)
	n.running.Store(n.raft)
	n.stores.RaftStarted()
	return err
}

// raftState returns Raft, or nil while it is being created.
func (n *Node) raftState() transport.RaftState {
	if r := n.running.Load(); r != nil {
		return r
	}
	return nil
}

// isLeader reports whether Raft is in the leader state. The result is exact on Raft's main
// goroutine.
func (n *Node) isLeader() bool {
	r := n.running.Load()
	return r != nil && r.State() == raft.Leader
}

func or(a, b string) string {
	if a != "" {
		return a
	}
	return b
}

func (n *Node) raftConfig() *raft.Config {
	c, t := raft.DefaultConfig(), n.config.Timing
	c.LocalID = raft.ServerID(n.server)
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = t.Heartbeat, t.Election, t.Lease
	c.CommitTimeout = 20 * time.Millisecond
	c.MaxAppendEntries = 64
	c.NoLegacyTelemetry = true
	c.ShutdownOnRemove = false
	c.Logger = logadapter.Raft(n.log)
	c.NoSnapshotRestoreOnStart = true // storage.Open has already restored the snapshot
	// Disable Raft's entry-count thresholds: snapshots and log compaction are driven by bytes.
	c.SnapshotThreshold, c.SnapshotInterval, c.TrailingLogs = math.MaxUint64, 24*time.Hour, 1
	return c
}

func (n *Node) startDiscovery() error {
	if n.config.Discovery != nil {
		d, err := n.config.Discovery(n.Self())
		if d != nil {
			n.discovery = customDiscovery{d}
		}
		return err
	}
	g, err := gossip.Start(n.self(), gossip.Options{
		Addr: n.config.GossipAddr, Advertise: n.config.GossipAdvertise, Join: n.config.Join,
		Logger: n.log,
	})
	if err != nil {
		return err
	}
	n.static.Gossip = g.Address()
	n.discovery = g
	return nil
}

// run starts the background goroutines, all of which end when the node closes.
func (n *Node) run() {
	n.spawn(func() { n.transport.Run(n.ctx.Done()) })
	if len(n.identity.Get().Founders) > 0 || n.config.BootstrapExpect == 1 {
		if err := n.maybeBootstrap(); err != nil {
			n.log.Error("failed to bootstrap the cluster", "error", err)
		}
	}
	n.spawn(n.streams.Serve)
	n.spawn(n.watchLeadership)
	n.spawn(n.runMembership)
	n.spawn(n.keepSnapshots)
	n.spawn(n.electAtStart)
	n.spawn(n.announceBoots)
	n.spawn(n.watchRemoval)
	n.spawn(n.submitProposals)
	n.spawn(func() { n.stores.RunSyncer(n.ctx.Done()) })
	go n.reportOutcomes()
}

// spawn runs f on a goroutine that Close waits for. If the node is already closed, it returns false
// without running f.
func (n *Node) spawn(f func()) bool {
	n.runMu.Lock()
	defer n.runMu.Unlock()
	if n.closed {
		return false
	}
	n.wg.Go(f)
	return true
}

// slowDiskThreshold is the duration from which a disk operation is logged, so that operators can
// explain delayed publisher confirms.
const slowDiskThreshold = time.Second

// observeDiskOp records the duration of a store operation for logs and metrics.
func (n *Node) observeDiskOp(op string, d time.Duration) {
	if d >= slowDiskThreshold {
		n.spawn(func() { // log asynchronously, because the watchdog waits for this callback
			n.slowDiskLog.Warn(n.log, "slow disk operation delayed publisher confirms", "call", op, "took", d.Round(time.Millisecond))
		})
	}
	// Count only explicit syncs for the segmented log. Bolt has none and fsyncs inside its other operations, so count those instead.
	if (op == storage.OpSync) == (n.config.LogStore == "bolt") {
		return
	}
	n.syncs.Add(1)
	n.syncTime.Add(int64(d))
}

// fail marks the node as failed and closes all its peer connections, so that the other nodes elect
// a new leader (rule 19).
func (n *Node) fail(err error) {
	n.failOnce.Do(func() {
		n.err = err
		close(n.failed)
		n.log.Error("node has failed and cannot continue", "error", err)
		if n.streams != nil {
			n.streams.Shutdown()
		}
	})
}

// Failed returns a channel that is closed when the node cannot continue, because its disk hangs or
// fails (rule 19) or the state machine cannot apply an entry. Err then returns the cause, and the
// process should exit.
func (n *Node) Failed() <-chan struct{} { return n.failed }

// Err returns the reason why the node failed, or nil if it has not.
func (n *Node) Err() error {
	select {
	case <-n.failed:
		return n.err
	default:
		return nil
	}
}

// Close transfers leadership if possible, leaves gossip and stops the node. It waits for all
// goroutines to end, or for ctx.
func (n *Node) Close(ctx context.Context) error {
	n.closeOnce.Do(func() { n.closeErr = n.close(ctx) })
	return n.closeErr
}

func (n *Node) close(ctx context.Context) error {
	close(n.stopping)
	var errs []error
	if n.Err() == nil {
		if n.raft.State() == raft.Leader && len(n.Voters()) > 1 {
			transferCtx, cancel := context.WithTimeout(ctx, 2*n.config.Timing.Election)
			if err := n.TransferLeadership(transferCtx); err != nil && !errors.Is(err, errNoReachableVoter) {
				n.log.Warn("failed to transfer leadership before stopping", "error", err)
			}
			cancel()
		}
		waitForZero(ctx, &n.inFlight)
		n.flushFeatureLevel(ctx)
		if err := n.discovery.Leave(200 * time.Millisecond); err != nil {
			n.log.Debug("failed to leave gossip", "error", err)
		}
	}
	n.cancel()
	if n.Err() == nil {
		waitForZero(ctx, &n.calls)
	}
	n.streams.Shutdown()
	stopped := n.raft.Shutdown()
	close(n.disconnected)
	done := make(chan error, 1)
	go func() {
		err := stopped.Error()
		n.runMu.Lock()
		n.closed = true
		n.runMu.Unlock()
		close(n.raftStopped)
		n.wg.Wait()
		<-n.outcomesDone
		done <- errors.Join(err, n.discovery.Close(), n.transport.Close(), n.stores.Close())
	}()
	select {
	case err := <-done:
		errs = append(errs, err)
	case <-ctx.Done():
		errs = append(errs, fmt.Errorf("stopping the node: %w", ctx.Err()))
	}
	return errors.Join(errs...)
}

// waitForZero waits up to two seconds for a count of outstanding Raft requests to reach zero. Raft
// may never answer them after it has shut down (rule 6).
func waitForZero(ctx context.Context, open *atomic.Int64) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	for open.Load() > 0 {
		select {
		case <-time.After(2 * time.Millisecond):
		case <-ctx.Done():
			return
		}
	}
}

// abortOpen releases whatever a failed Open has acquired.
func (n *Node) abortOpen() {
	n.cancel()
	if n.streams != nil {
		n.streams.Shutdown()
	}
	if n.transport != nil {
		_ = n.transport.Close()
	}
	if n.discovery != nil {
		_ = n.discovery.Close()
	}
	if n.stores != nil {
		_ = n.stores.Close()
	}
}
