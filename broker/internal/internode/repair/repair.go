package repair

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

// The streams between nodes that a Repairer serves.
const (
	streamHash   cluster.StreamKind = 16 // a node's state hash at an index
	streamExport cluster.StreamKind = 17 // a node's whole state
	streamCopies cluster.StreamKind = 27 // which of some messages a node lacks
	streamVerify cluster.StreamKind = 28 // asks a node to verify its messages
)

const (
	hashTimeout      = 5 * time.Second
	checkInterval    = 5 * time.Second  // interval between checks for corrupt message files
	transferInterval = 10 * time.Minute // interval between leadership transfers while repairs keep failing
	idleTimeout      = 5 * time.Minute  // how long a state transfer may make no progress
	minBackoff       = time.Minute      // first delay after a repair fails for a local reason; doubles each time
	maxBackoff       = 8 * time.Minute
	awaitTimeout     = 30 * time.Second // how long a request waits for a repair
	transferTimeout  = 5 * time.Second
)

// Node is the part of a Raft node that a Repairer uses.
type Node interface {
	Self() cluster.Member
	Members() []cluster.Member
	Voters() []string
	Leadership() cluster.Leadership
	TransferLeadership(ctx context.Context) error
	HandleStream(kind cluster.StreamKind, handler func(from cluster.Member, c net.Conn))
	DialStream(ctx context.Context, server string, kind cluster.StreamKind) (net.Conn, error)
}

// Repairer repairs one node's replicated state and serves the repairs of other nodes. Safe for
// concurrent use.
type Repairer struct {
	log     *slog.Logger
	node    Node
	machine *fsm.Machine

	suspects chan fsm.Audit // audits to check against the other nodes
	// requests carries requests to check for corruption. Each is nil, or a channel that Run closes
	// after the repair attempt.
	requests chan chan struct{}

	lost              atomic.Pointer[map[messageKey]bool] // the corrupt messages that all peers lack; never modified
	verifyDue         atomic.Bool                         // all messages should be verified
	repairs, failures atomic.Uint64

	// Only Run uses these fields.
	found, received uint64        // the counts of fsm.Corruption that have been acted on
	failingSince    time.Time     // when repairs began to fail; reset after each transferInterval
	backoff         time.Duration // the last backoff; 0 after a successful repair
	retryAt         time.Time     // the end of the backoff
}

// New returns a Repairer. Only Suspect may be called before Attach.
func New(log *slog.Logger) *Repairer {
	return &Repairer{log: log, suspects: make(chan fsm.Audit, 1), requests: make(chan chan struct{})}
}

// Attach connects the Repairer to its node and state machine, and starts to serve other nodes.
func (r *Repairer) Attach(node Node, machine *fsm.Machine) {
	r.node, r.machine = node, machine
	node.HandleStream(streamExport, r.serveExport)
	node.HandleStream(streamHash, r.serveHash)
	node.HandleStream(streamCopies, r.serveCopies)
	node.HandleStream(streamVerify, r.serveVerify)
}

// Suspect schedules a comparison of the nodes' hashes at the audit's index. It does not block, and
// drops the audit if another one is already waiting.
func (r *Repairer) Suspect(a fsm.Audit) {
	select {
	case r.suspects <- a:
	default:
	}
}

// ReportCorruption triggers a check for corrupt message files. It does not block.
func (r *Repairer) ReportCorruption() {
	select {
	case r.requests <- nil:
	default: // Run is busy, and checks again within checkInterval
	}
}

// HasPeers reports whether the cluster has another member to repair from.
func (r *Repairer) HasPeers() bool { return len(r.peers()) > 0 }

// Await triggers a check for corrupt message files and waits for the repair attempt, which may
// fail. It returns false if ctx ends or awaitTimeout passes first.
func (r *Repairer) Await(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, awaitTimeout)
	defer cancel()
	done := make(chan struct{})
	select {
	case r.requests <- done:
	case <-ctx.Done():
		return false
	}
	select {
	case <-done:
		return true
	case <-ctx.Done():
		return false
	}
}

// Run replaces this node's state when an audit finds it in the minority (rule 15) or its message
// files are corrupt. It returns when ctx ends.
func (r *Repairer) Run(ctx context.Context) {
	var verifier sync.WaitGroup
	defer verifier.Wait()
	verifier.Go(func() { r.runVerifier(ctx) })
	tick := time.NewTicker(checkInterval)
	defer tick.Stop()
	for {
		select {
		case a := <-r.suspects:
			r.checkAudit(ctx, a)
		case <-tick.C:
			r.repairCorruption(ctx)
			r.warnSenders(ctx)
		case done := <-r.requests:
			r.repairCorruption(ctx)
			if done != nil {
				close(done)
			}
		case <-ctx.Done():
			return
		}
	}
}

// repairCorruption repairs the message files if they are known to be corrupt or missing. After a
// failed repair it transfers leadership only every transferInterval, because two nodes with corrupt
// files would otherwise pass it back and forth.
func (r *Repairer) repairCorruption(ctx context.Context) {
	corrupt, missing := r.machine.Damaged()
	known := r.machine.Corruption(maxAsked)
	if !missing && len(corrupt) == 0 && known.Messages == 0 {
		r.lost.Store(nil)
		r.verifyIfNew(known.Found) // the message may have been deleted from only one of its queues
		return
	}
	// A peer that lacks a message cannot supply its state, so ask again before another transfer.
	if r.HasPeers() && (missing || r.lost.Load() == nil || !r.findLost(ctx, known.First)) {
		if !r.backingOff() {
			r.log.Error("message files are corrupt; fetching the state from another node", "files",
				corrupt, "missing", missing)
		}
		if missing || time.Since(r.failingSince) > transferInterval {
			r.stepDown(ctx)
		}
		if r.repair(ctx, r.peers()) {
			r.failingSince, r.found = time.Time{}, known.Found
			return
		}
		if r.failingSince.IsZero() || time.Since(r.failingSince) > transferInterval {
			r.failingSince = time.Now()
		}
		r.findLost(ctx, known.First)
	} else if known.Found != r.found {
		r.log.Error("message files are corrupt, and there is no other node to repair them from", "files",
			corrupt, "missing", missing)
	}
	if !missing {
		r.verifyIfNew(known.Found)
	}
}

// Counts returns how often the state was replaced with a peer's, and how often that failed.
func (r *Repairer) Counts() (repairs, failures uint64) { return r.repairs.Load(), r.failures.Load() }

// checkAudit compares the members' state hashes at the audit's index, and repairs this node if a
// majority disagrees with it. The leader does this after each audit, and a follower when an audit
// contradicts its own hash.
//
// The chaos tests detect divergence by the word "differ" in the two error messages logged here.
func (r *Repairer) checkAudit(ctx context.Context, a fsm.Audit) {
	own, ok := r.hashAt(a.Index)
	if !ok {
		return
	}
	votes := map[uint64][]string{own: {r.node.Self().Server}}
	for _, server := range r.peers() {
		if hash, err := r.askHash(ctx, server, a.Index); err == nil {
			votes[hash] = append(votes[hash], server)
		}
	}
	voters := r.node.Voters()
	for hash, servers := range votes {
		if !isMajority(servers, voters) {
			continue
		}
		if hash == own {
			return // this node agrees with the majority; any diverged node repairs itself
		}
		r.log.Error("state differs from the majority; replacing it", "index", a.Index, "own",
			fmt.Sprintf("%016x", own), "majority", fmt.Sprintf("%016x", hash))
		r.stepDown(ctx)
		r.repair(ctx, servers)
		return
	}
	if len(votes) == 1 {
		return // no reachable node disagrees; the next audit checks again
	}
	r.log.Error("node states differ and no majority agrees; not repairing; stop the cluster and compare the nodes",
		"index", a.Index, "hashes", votes)
}

// isMajority reports whether servers includes more than half of voters. Non-voters do not count:
// they may have copied the state of a diverged leader.
func isMajority(servers, voters []string) bool {
	count := 0
	for _, s := range servers {
		if slices.Contains(voters, s) {
			count++
		}
	}
	return count > len(voters)/2
}

// stepDown transfers leadership if this node is the leader, so that another node serves clients
// during the repair.
func (r *Repairer) stepDown(ctx context.Context) {
	if !r.node.Leadership().Local || len(r.peers()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	if err := r.node.TransferLeadership(cluster.WithTransferReason(ctx, "repair")); err != nil {
		r.log.Error("failed to transfer leadership before repair", "error", err)
	}
}

func (r *Repairer) peers() []string {
	var servers []string
	for _, m := range r.node.Members() {
		if m.Server != r.node.Self().Server {
			servers = append(servers, m.Server)
		}
	}
	return servers
}

// backingOff reports whether it is too early for another repair.
func (r *Repairer) backingOff() bool { return time.Now().Before(r.retryAt) }

// repair replaces the state with that of the first server that supplies it, and reports whether one
// did. If the failure is local, so that no other server would help, it backs off, because each
// attempt transfers the whole state.
func (r *Repairer) repair(ctx context.Context, servers []string) bool {
	if r.backingOff() {
		return false
	}
	for _, server := range servers {
		err := r.fetchState(ctx, server)
		if err == nil {
			r.log.Warn("replaced the state with a copy from another node", "from", server)
			r.backoff = 0
			r.lost.Store(nil)
			r.repairs.Add(1)
			return true
		}
		r.failures.Add(1)
		if errors.Is(err, fsm.ErrOutrun) || errors.Is(err, syscall.ENOSPC) {
			r.backoff = min(max(2*r.backoff, minBackoff), maxBackoff)
			r.retryAt = time.Now().Add(r.backoff)
			r.log.Error("failed to install the state from another node", "from", server, "error", err,
				"next_try_in", r.backoff)
			return false
		}
		r.log.Error("failed to fetch the state from another node", "from", server, "error", err)
	}
	return false
}
