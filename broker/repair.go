package broker

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

// The streams between nodes that a Repairer serves.
const (
	streamHash   cluster.StreamKind = 16 // a node's state hash at an index
	streamExport cluster.StreamKind = 17 // a node's whole state
)

const (
	hashTimeout      = 5 * time.Second
	corruptionRetry  = 5 * time.Second  // between checks for corrupt message files
	transferInterval = 10 * time.Minute // between leadership transfers for unrepairable corruption
	repairTimeout    = 30 * time.Minute
	minBackoff       = time.Minute // after a repair failed for a local reason; doubles each time
	maxBackoff       = 8 * time.Minute
	awaitTimeout     = 30 * time.Second // how long a request waits for a repair
	transferTimeout  = 5 * time.Second
)

// Run replaces this node's state when an audit finds it in the minority (rule 15) or its message
// files are corrupt. It returns when ctx ends.
func (b *Broker) repairWhenWrong(ctx context.Context) {
	tick := time.NewTicker(corruptionRetry)
	defer tick.Stop()
	for {
		select {
		case a := <-b.suspects:
			b.checkAudit(ctx, a)
		case <-tick.C:
			b.repairCorruption(ctx)
		case done := <-b.unreadable:
			b.repairCorruption(ctx)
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
func (b *Broker) repairCorruption(ctx context.Context) {
	if damaged, missing := b.machine.Damaged(); missing || len(damaged) > 0 {
		if !b.backingOff() {
			b.log.Error("message files are corrupt; fetching the state from another node", "files", damaged, "missing", missing)
		}
		if missing || time.Since(b.failingSince) > transferInterval {
			b.stepDown(ctx)
		}
		if b.repair(ctx, b.peers()) {
			b.failingSince = time.Time{}
		} else if b.failingSince.IsZero() || time.Since(b.failingSince) > transferInterval {
			b.failingSince = time.Now()
		}
	}
}

// awaitRepair is called by a request that found a queue corrupt. It returns nil after a repair
// attempt, when reading again may succeed. It returns an error if the leadership ended, the wait
// timed out or there is no other node.
func (l *leadership) awaitRepair(ctx context.Context, queue, vhost string, cause error) error {
	if len(l.broker.peers()) == 0 {
		return corruptionError(queue, vhost, cause)
	}
	waiting, cancel := context.WithTimeout(ctx, awaitTimeout)
	defer cancel()
	defer context.AfterFunc(l.context, cancel)()
	done := make(chan struct{})
	select {
	case l.broker.unreadable <- done:
		select {
		case <-done:
			return nil
		case <-waiting.Done():
		}
	case <-waiting.Done():
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case l.context.Err() != nil:
		return errorf(NotLeader, "NOT_LEADER - this node no longer leads")
	}
	return corruptionError(queue, vhost, cause)
}

func corruptionError(queue, vhost string, cause error) error {
	return errorf(fsm.InternalError, "INTERNAL_ERROR - queue '%s' in vhost '%s' is corrupt: %v", queue, vhost, cause)
}

// readKept calls Machine.ReadKept, and retries once after a repair if the messages are corrupt.
func (l *leadership) readKept(ctx context.Context, q fsm.QueueInfo, from, upto uint64, count, bytes int) (kept []fsm.Kept, next uint64, err error) {
	for tried := false; ; tried = true {
		kept, next, cause := l.broker.machine.ReadKept(q.Number, from, upto, count, bytes)
		switch {
		case cause == nil:
			return kept, next, nil
		case tried:
			return nil, 0, corruptionError(q.Name, q.Vhost, cause)
		}
		if err := l.awaitRepair(ctx, q.Name, q.Vhost, cause); err != nil {
			return nil, 0, err
		}
	}
}

// checkAudit compares the members' state hashes at the audit's index, and repairs this node if a
// majority disagrees with it. The leader does this after each audit, and a follower when an audit
// contradicts its own hash.
func (b *Broker) checkAudit(ctx context.Context, a fsm.Audit) {
	own, ok := b.hashAt(a.Index)
	if !ok {
		return
	}
	votes := map[uint64][]string{own: {b.node.Self().Server}}
	for _, server := range b.peers() {
		if hash, err := b.askHash(ctx, server, a.Index); err == nil {
			votes[hash] = append(votes[hash], server)
		}
	}
	voters := len(b.node.Voters())
	for hash, servers := range votes {
		if len(servers) <= voters/2 {
			continue
		}
		if hash == own {
			return // a diverged node detects that itself
		}
		b.log.Error("state differs from the majority; replacing it", "index", a.Index, "own", fmt.Sprintf("%016x", own), "majority", fmt.Sprintf("%016x", hash))
		b.stepDown(ctx)
		b.repair(ctx, servers)
		return
	}
	if len(votes) == 1 {
		return // no reachable node disagrees; the next audit checks again
	}
	b.log.Error("node states differ and no majority agrees; not repairing; stop the cluster and compare the nodes", "index", a.Index, "hashes", votes)
}

// stepDown transfers leadership if this node is the leader, so that another node serves clients
// during the repair.
func (b *Broker) stepDown(ctx context.Context) {
	if !b.node.Leadership().Local || len(b.peers()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	if err := b.node.TransferLeadership(ctx); err != nil {
		b.log.Error("failed to transfer leadership before repair", "error", err)
	}
}

func (b *Broker) peers() []string {
	var servers []string
	for _, m := range b.node.Members() {
		if m.Server != b.node.Self().Server {
			servers = append(servers, m.Server)
		}
	}
	return servers
}

// backingOff reports whether it is too early for another repair.
func (b *Broker) backingOff() bool { return time.Now().Before(b.retryAt) }

// repair replaces the state with that of the first server that supplies it, and reports whether one
// did. If the failure is local, so that no other server would help, it backs off, because each
// attempt transfers the whole state.
func (b *Broker) repair(ctx context.Context, servers []string) bool {
	if b.backingOff() {
		return false
	}
	for _, server := range servers {
		err := b.fetchState(ctx, server)
		if err == nil {
			b.log.Warn("replaced the state with a copy from another node", "from", server)
			b.backoff = 0
			return true
		}
		if errors.Is(err, fsm.ErrOutrun) || errors.Is(err, syscall.ENOSPC) {
			b.backoff = min(max(2*b.backoff, minBackoff), maxBackoff)
			b.retryAt = time.Now().Add(b.backoff)
			b.log.Error("failed to install the state from another node", "from", server, "error", err, "next_try_in", b.backoff)
			return false
		}
		b.log.Error("failed to fetch the state from another node", "from", server, "error", err)
	}
	return false
}

func (b *Broker) fetchState(ctx context.Context, server string) error {
	ctx, cancel := context.WithTimeout(ctx, repairTimeout)
	defer cancel()
	defer b.machine.Keep()()
	c, err := b.node.DialStream(ctx, server, streamExport)
	if err != nil {
		return err
	}
	defer c.Close()
	stop := context.AfterFunc(ctx, func() { c.Close() })
	defer stop()
	return b.machine.Replace(c)
}

// serveExport sends this node's whole state to a peer.
func (b *Broker) serveExport(from cluster.Member, c net.Conn) {
	defer c.Close()
	if _, err := b.machine.Export(c); err != nil {
		b.log.Warn("failed to send the state to another node", "to", from.NodeID, "error", err)
	}
}

// hashAt returns this node's state hash after the entry at index. A node that knows it lacks
// messages reports no hash.
func (b *Broker) hashAt(index uint64) (hash uint64, ok bool) {
	if _, missing := b.machine.Damaged(); missing {
		return 0, false
	}
	return b.machine.HashAt(index)
}

// serveHash reads an 8-byte index and replies with a 1-byte hash version and the 8-byte state hash.
// The version is 0 if the hash is unknown.
func (b *Broker) serveHash(_ cluster.Member, c net.Conn) {
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(hashTimeout))
	var q [8]byte
	if _, err := io.ReadFull(c, q[:]); err != nil {
		return
	}
	var answer [9]byte
	if hash, ok := b.hashAt(binary.BigEndian.Uint64(q[:])); ok {
		answer[0] = byte(b.machine.HashVersion())
		binary.BigEndian.PutUint64(answer[1:], hash)
	}
	_, _ = c.Write(answer[:])
}

func (b *Broker) askHash(ctx context.Context, server string, index uint64) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, hashTimeout)
	defer cancel()
	c, err := b.node.DialStream(ctx, server, streamHash)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(hashTimeout))
	var answer [9]byte
	if _, err := c.Write(binary.BigEndian.AppendUint64(nil, index)); err != nil {
		return 0, err
	}
	if _, err := io.ReadFull(c, answer[:]); err != nil {
		return 0, err
	}
	if answer[0] != byte(b.machine.HashVersion()) { // one of the nodes may not have applied a feature level change yet
		return 0, errors.New("the peer has no hash for that index, or uses another hash version")
	}
	return binary.BigEndian.Uint64(answer[1:]), nil
}
