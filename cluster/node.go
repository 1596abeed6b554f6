package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/latency"
	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/internal/space"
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
	// These fields do not change after Open.
	config    Config
	log       *slog.Logger
	server    string      // this node's Raft server ID
	boot      [16]byte    // random ID of this process
	static    peer.Member // the parts of this node's metadata that never change in this process
	restarted bool        // the data directory held Raft state at Open
	opened    time.Time

	identity  *peer.Identity
	book      *peer.AddressBook
	discovery discovery
	stores    *storage.Stores
	streams   *transport.Streams
	transport *transport.Transport
	machine   *machine
	raft      *localRaft
	crashes   *crashDetector
	bootstrap *bootstrapper
	snapshots *snapshotter
	installs  *installSpace
	spare     atomic.Pointer[int64] // a recent result of spareLogSpace; nil before the first
	disk      *diskMonitor

	// running holds the same Raft instance as the raft field, or nil until NewRaft has returned.
	// Callbacks that Raft can make before then must use this field.
	running atomic.Pointer[raft.Raft]

	// Proposals.
	proposals    chan proposal
	pending      chan pendingProposal // closed by submitProposals
	accepting    acceptances
	inFlight     atomic.Int64  // proposals without an outcome
	calls        atomic.Int64  // Raft futures that callRaft is still waiting for
	outcomesDone chan struct{} // closed when reportOutcomes returns

	// Leadership.
	raftChanged   chan struct{} // wakes watchLeadership; capacity 1
	yielding      atomic.Bool   // a leader with missing messages is transferring its leadership
	barrierTerm   atomic.Uint64 // the last term in which readIndex completed a Raft barrier
	leaderMu      sync.Mutex    // guards leader and leaderChanged
	leader        Leadership    // the cached leadership, without the leader's addresses
	leaderChanged chan struct{}
	reasons       changeReasons
	transfers     transferAttempts
	handingOver   atomic.Bool // HandOverTo is running
	latency       latency.Judge
	lag           latency.Lag

	// Membership.
	membershipChanged chan struct{}           // wakes runMembership; capacity 1
	probes            map[string]*statusProbe // by server ID; accessed only by the membership loop
	empty             atomic.Bool             // the node has no Raft state yet
	committed         atomic.Uint64           // the commit index in the previous pass of the membership loop, or 0
	removed           atomic.Bool             // the leader reports that this node is not a member
	duplicateIDLog    ratelog.Limiter

	// Quarantine.
	eligibility transport.Eligibility
	catchUp     catchUpTarget // accessed only by the watchLeadership goroutine
	knownBoots  atomic.Uint64 // a higher boot counter that a peer has reported for this node

	// Disk space.
	space        space.Disk
	spaces       space.Ledger  // the reports that this node has received as the leader, and its own
	spaceTerm    atomic.Uint64 // the last term that this node has led long enough to judge them
	missed       atomic.Uint64 // the leader's applied index when this node last refused entries
	watchesSpace atomic.Bool   // Config.DiskPolicy is in effect

	// Statistics.
	elections   atomic.Uint64
	syncs       atomic.Uint64
	syncTime    atomic.Int64 // nanoseconds
	pauseTime   atomic.Int64 // nanoseconds; see Stats.PausedSeconds
	slowDiskLog ratelog.Limiter

	// Shutdown state. Close first closes the stopping channel, then cancels ctx, and then closes
	// the disconnected and raftStopped channels.
	stopping     chan struct{}
	ctx          context.Context
	cancel       context.CancelFunc
	disconnected chan struct{} // peer connections are closed and Raft is shutting down
	raftStopped  chan struct{}
	runMu        sync.Mutex // guards closed, and prevents wg.Go after wg.Wait
	closed       bool
	wg           sync.WaitGroup
	closeOnce    sync.Once
	closeErr     error

	// Failure.
	conflictOnce sync.Once
	failOnce     sync.Once
	failed       chan struct{} // closed by fail
	err          error         // written before failed is closed

	description atomic.Pointer[func() []byte] // see SetDescription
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
			n.slowDiskLog.Warn(n.log, "slow disk operation delayed publisher confirms",
				"call", op, "took", d.Round(time.Millisecond))
		})
	}
	// For the segmented log, count only explicit syncs. Bolt fsyncs inside its other operations, so
	// for bolt count those operations instead.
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
// fails (rule 19), the state machine cannot apply an entry, or the leader lacks committed entries
// (rule 34). Err then returns the cause, and the process should exit.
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
			transferCtx, cancel := context.WithTimeout(WithTransferReason(ctx, "shutdown"), 2*n.config.Timing.Election)
			if err := n.TransferLeadership(transferCtx); err != nil && !errors.Is(err, errNoReachableVoter) {
				n.log.Warn("failed to transfer leadership before stopping", "error", err)
			}
			cancel()
		}
		waitForZero(ctx, &n.inFlight)
		n.flushFeatureLevel(ctx)
		errs = append(errs, n.snapshotBeforeStop(ctx))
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
