package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/internal/transport"
)

type transferReasonKey struct{}

// WithTransferReason returns a context that makes TransferLeadership log the given reason, a short
// phrase such as "shutdown".
func WithTransferReason(ctx context.Context, reason string) context.Context {
	return context.WithValue(ctx, transferReasonKey{}, reason)
}

func transferReason(ctx context.Context) string {
	if reason, ok := ctx.Value(transferReasonKey{}).(string); ok {
		return "leadership transfer: " + reason
	}
	return "leadership transfer"
}

// changeReasons remembers what this node knows in advance about the end of a term, until the change
// is logged. The zero value is ready, and it is safe for concurrent use.
type changeReasons struct {
	mu      sync.Mutex
	intents []*intent // for the newest term that has any, oldest first

	// last is why the last known leadership ended, or "" if there was none. Only the
	// watchLeadership goroutine writes it, while it holds Node.leaderMu.
	last string
	// wasMember means that a configuration has included this node. Those that a joining node replays
	// do not. It belongs to the same goroutine.
	wasMember bool
}

// intent is a reason for ending a term.
type intent struct {
	term   uint64
	reason string
}

// stepDown records why the leader of a term, usually this node, is about to be replaced. Call
// withdraw if it keeps leading after all.
func (r *changeReasons) stepDown(term uint64, reason string) (withdraw func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	mine := &intent{term, reason}
	r.intents = slices.DeleteFunc(r.intents, func(i *intent) bool { return i.term < term || *i == *mine })
	r.intents = append(r.intents, mine)
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.intents = slices.DeleteFunc(r.intents, func(i *intent) bool { return i == mine })
	}
}

// leftBecause returns the latest reason that stepDown recorded for a term, or "".
func (r *changeReasons) leftBecause(term uint64) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, i := range slices.Backward(r.intents) {
		if i.term == term {
			return i.reason
		}
	}
	return ""
}

// leaderExited records that the process of the leader l has exited.
func (r *changeReasons) leaderExited(l Leadership) {
	r.stepDown(l.Term, "the process of leader "+peer.NodeID(l.Server)+" exited")
}

// LeadershipWithReason returns the leadership that this node logged last, and why the previous one
// ended, which is "" if there was none. It is for reports: use Leadership to decide anything.
func (n *Node) LeadershipWithReason() (l Leadership, reason string) {
	n.leaderMu.Lock()
	l, reason = n.leader, n.reasons.last
	n.leaderMu.Unlock()
	if l.Server != "" {
		l.Leader = n.member(l.Server)
	}
	return l, reason
}

// logLeadership logs a change of the leader with its reason. The line that announces a new leader
// repeats why the previous leadership ended.
func (n *Node) logLeadership(before, now Leadership) {
	reason := cmp.Or(n.reasons.last, "first leader since this node started")
	if before.Local {
		n.log.Warn("lost leadership", "term", now.Term, "reason", reason)
	}
	switch {
	case now.Local:
		n.log.Info("became leader", "term", now.Term, "reason", reason)
	case now.Server != "":
		n.log.Info("following a leader", "leader", peer.NodeID(now.Server), "term", now.Term, "reason", reason)
	case before.Server != "" && !before.Local:
		n.log.Info("no leader is known", "term", now.Term, "reason", reason)
	}
}

// whyEnded explains the end of a leadership, as far as this node can tell.
func (n *Node) whyEnded(l Leadership) string {
	if reason := n.reasons.leftBecause(l.Term); reason != "" {
		return reason
	}
	timeout := n.config.Timing.Heartbeat
	newest := n.transport.NewestTerm()
	silence, _ := n.transport.LeaderSilence(l.Term)
	var reason string
	switch transfer := newest.Term > l.Term && newest.Sign == transport.SignTransfer; {
	case n.reasons.wasMember && !n.isMember(n.server):
		return "this node was removed from the cluster"
	case silence.Total >= timeout && !transfer:
		reason = fmt.Sprintf("leader %s was silent for %v", peer.NodeID(l.Server), rounded(silence.Total))
	case newest.Term > l.Term:
		reason = describeTerm(newest)
	default: // Raft counts only the appends that it has accepted, and only once it has stored them
		reason = fmt.Sprintf("no append from leader %s was accepted within %v", peer.NodeID(l.Server), timeout)
	}
	if pause := max(silence.Total-silence.Running, n.transport.Clock.RecentPause(timeout)); pause >= n.pauseTolerance() {
		reason += fmt.Sprintf("; this process was paused for %v", rounded(pause))
	}
	return reason
}

func describeTerm(s transport.TermSource) string {
	node := peer.NodeID(s.Server)
	switch s.Sign {
	case transport.SignTransfer:
		return "leadership transfer from " + node
	case transport.SignVoteRequest:
		return fmt.Sprintf("%s started an election for term %d", node, s.Term)
	case transport.SignAppend:
		return fmt.Sprintf("%s was elected in term %d", node, s.Term)
	}
	return fmt.Sprintf("%s reported the higher term %d", node, s.Term)
}

func rounded(d time.Duration) time.Duration { return d.Round(time.Millisecond) }
