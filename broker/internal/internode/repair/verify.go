package repair

import (
	"context"
	"net"
	"time"

	"github.com/warrenmq/warren/cluster"
)

// verifyPause is how many times as long as a verification took the next one waits.
const verifyPause = 10

// runVerifier reads all messages when that is due, and otherwise rereads the corrupt ones, because a
// read error may pass. It returns when ctx ends.
func (r *Repairer) runVerifier(ctx context.Context) {
	for pause := checkInterval; ; {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		began := time.Now()
		if r.verifyDue.Swap(false) {
			r.verifyAll(ctx)
		} else {
			r.verifyCorrupt(ctx)
		}
		pause = max(checkInterval, verifyPause*time.Since(began))
	}
}

// verifyIfNew schedules a verification if more corruption was found, which other queues may share.
func (r *Repairer) verifyIfNew(found uint64) {
	if found != r.found {
		r.found = found
		r.verifyDue.Store(true)
	}
}

func (r *Repairer) verifyAll(ctx context.Context) {
	// With peers, even corruption outside any message needs a repair: it can fail a snapshot transfer.
	if err := r.machine.VerifyMessages(ctx, !r.HasPeers()); err != nil && ctx.Err() == nil {
		r.log.Error("failed to verify the stored messages; will retry", "error", err)
		r.verifyDue.Store(true)
	}
}

func (r *Repairer) verifyCorrupt(ctx context.Context) {
	for _, m := range r.machine.Corruption(maxAsked).First {
		if ctx.Err() == nil {
			_ = r.machine.VerifyMessage(m.Queue.Number, m.Sequence) // after an error it stays corrupt
		}
	}
}

// warnSenders asks all peers to verify their messages if this node has received a corrupt record. A
// node sends its files unverified, and Raft does not tell which one sent a snapshot.
func (r *Repairer) warnSenders(ctx context.Context) {
	received := r.machine.Corruption(0).Received
	if received == r.received {
		return
	}
	r.received = received
	for _, server := range r.peers() {
		dial, cancel := context.WithTimeout(ctx, hashTimeout)
		if c, err := r.node.DialStream(dial, server, streamVerify); err == nil {
			c.Close()
		}
		cancel()
	}
}

// serveVerify schedules a verification, unless this node knows of corrupt messages already. The
// stream carries no data.
func (r *Repairer) serveVerify(from cluster.Member, c net.Conn) {
	c.Close()
	if r.machine.Corruption(0).Messages == 0 && r.machine.Incomplete() == nil && !r.verifyDue.Swap(true) {
		r.log.Warn("another node received a corrupt message; verifying the stored messages", "from", from.NodeID)
	}
}
