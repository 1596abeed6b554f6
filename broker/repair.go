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

// Streams between nodes that the broker serves.
const (
	streamHash   cluster.StreamKind = 16 // a node's state hash at an index
	streamExport cluster.StreamKind = 17 // a node's whole state
)

const (
	hashTimeout     = 5 * time.Second
	damageRetry     = 5 * time.Second  // a damage is looked at again, by the repair and by who reads the queue
	repairAside     = 10 * time.Minute // between two times that leadership is handed over because of a damage that nobody could repair
	repairTimeout   = 30 * time.Minute
	leastPause      = time.Minute // after a repair that no other node's state would have helped; twice as long after each further one
	longestPause    = 8 * time.Minute
	mendTimeout     = 30 * time.Second // how long a request waits for a damage to be repaired
	transferTimeout = 5 * time.Second
)

// repairWhenWrong exchanges this node's state when it is in the minority at an audit (rule 15), or when it cannot
// read messages that it should have.
func (b *Broker) repairWhenWrong(ctx context.Context) {
	tick := time.NewTicker(damageRetry)
	defer tick.Stop()
	for {
		select {
		case a := <-b.suspects:
			b.judge(ctx, a)
		case <-tick.C:
			b.mend(ctx)
		case done := <-b.unreadable:
			b.mend(ctx)
			if done != nil {
				close(done)
			}
		case <-ctx.Done():
			return
		}
	}
}

// mend repairs the message files if they are known to be damaged. When no other node has what this one cannot read, it is little use that
// one of them leads: two with a damage each would hand leadership to and fro.
func (b *Broker) mend(ctx context.Context) {
	if damaged, missing := b.machine.Damaged(); missing || len(damaged) > 0 {
		if !b.pausing() {
			b.log.Error("message files are damaged; fetching the state from another node", "files", damaged, "missing", missing)
		}
		if missing || time.Since(b.unrepaired) > repairAside {
			b.stepAside(ctx)
		}
		if b.repair(ctx, b.others()) {
			b.unrepaired = time.Time{}
		} else if b.unrepaired.IsZero() || time.Since(b.unrepaired) > repairAside {
			b.unrepaired = time.Now()
		}
	}
}

// awaitMend is for a request that found a queue damaged. It returns nil when the damage was looked after, so that reading again
// is worth a try, and an error when another node serves the queue now, or nobody can help.
func (l *leadership) awaitMend(ctx context.Context, queue, vhost string, damage error) error {
	if len(l.broker.others()) == 0 {
		return damagedError(queue, vhost, damage)
	}
	waiting, cancel := context.WithTimeout(ctx, mendTimeout)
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
	return damagedError(queue, vhost, damage)
}

func damagedError(queue, vhost string, damage error) error {
	return errorf(fsm.InternalError, "INTERNAL_ERROR - queue '%s' in vhost '%s' is damaged: %v", queue, vhost, damage)
}

// readKept reads messages of a queue as the machine's ReadKept does, once more after a repair when they are damaged.
func (l *leadership) readKept(ctx context.Context, q fsm.QueueInfo, from, upto uint64, count, bytes int) (kept []fsm.Kept, next uint64, err error) {
	for tried := false; ; tried = true {
		kept, next, damage := l.broker.machine.ReadKept(q.Number, from, upto, count, bytes)
		switch {
		case damage == nil:
			return kept, next, nil
		case tried:
			return nil, 0, damagedError(q.Name, q.Vhost, damage)
		}
		if err := l.awaitMend(ctx, q.Name, q.Vhost, damage); err != nil {
			return nil, 0, err
		}
	}
}

// judge asks everybody for the hash at the audit's index: only the minority is wrong. The leader has this done after each audit, a follower
// when the audit contradicts it.
func (b *Broker) judge(ctx context.Context, a fsm.Audit) {
	own, ok := b.hashAt(a.Index)
	if !ok {
		return
	}
	votes := map[uint64][]string{own: {b.node.Self().Server}}
	for _, server := range b.others() {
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
			return // somebody else is wrong and hears of it from its own machine
		}
		b.log.Error("this node's state differs from the majority's; taking theirs", "index", a.Index, "own", fmt.Sprintf("%016x", own), "majority", fmt.Sprintf("%016x", hash))
		b.stepAside(ctx)
		b.repair(ctx, servers)
		return
	}
	if len(votes) == 1 {
		return // nobody contradicts, or who does is not reached: the next audit will tell
	}
	b.log.Error("the nodes' states differ and there is no majority: nothing is overwritten; stop the cluster and compare the nodes", "index", a.Index, "hashes", votes)
}

// stepAside hands leadership over if this node leads: what it cannot read, another node serves at once.
func (b *Broker) stepAside(ctx context.Context) {
	if !b.node.Leadership().Local || len(b.others()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	if err := b.node.TransferLeadership(ctx); err != nil {
		b.log.Error("could not hand leadership over before the repair", "error", err)
	}
}

func (b *Broker) others() []string {
	var servers []string
	for _, m := range b.node.Members() {
		if m.Server != b.node.Self().Server {
			servers = append(servers, m.Server)
		}
	}
	return servers
}

// pausing reports whether it is too early for another repair.
func (b *Broker) pausing() bool { return time.Now().Before(b.resume) }

// repair replaces the state by the first one of the servers that can be had, and reports whether there was one. When it is this node that
// cannot take a state, of whatever server, the next repair waits: each one costs the sender and the network as much as the state is large.
func (b *Broker) repair(ctx context.Context, servers []string) bool {
	if b.pausing() {
		return false
	}
	for _, server := range servers {
		err := b.fetchState(ctx, server)
		if err == nil {
			b.log.Warn("the state was replaced by another node's", "from", server)
			b.pause = 0
			return true
		}
		if errors.Is(err, fsm.ErrOutrun) || errors.Is(err, syscall.ENOSPC) {
			b.pause = min(max(2*b.pause, leastPause), longestPause)
			b.resume = time.Now().Add(b.pause)
			b.log.Error("could not take another node's state", "from", server, "error", err, "next_try_in", b.pause)
			return false
		}
		b.log.Error("could not fetch the state", "from", server, "error", err)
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

// serveExport sends the whole state.
func (b *Broker) serveExport(from cluster.Member, c net.Conn) {
	defer c.Close()
	if _, err := b.machine.Export(c); err != nil {
		b.log.Warn("could not send the state to a node that asked for it", "to", from.NodeID, "error", err)
	}
}

// hashAt returns the hash of this node's state behind an entry. It is not known to a node that lacks messages: its state differs, as it knows.
func (b *Broker) hashAt(index uint64) (hash uint64, ok bool) {
	if _, missing := b.machine.Damaged(); missing {
		return 0, false
	}
	return b.machine.HashAt(index)
}

// serveHash answers an index with the version of its hash, 0 when that is not known, and the hash.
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
	if answer[0] != byte(b.machine.HashVersion()) { // one of the two has yet to apply a level change
		return 0, errors.New("the hash at that index is not known any more, or another one")
	}
	return binary.BigEndian.Uint64(answer[1:]), nil
}
