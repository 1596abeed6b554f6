package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

const (
	// electionFsyncs is roughly the number of sequential fsyncs until a new leader serves clients.
	// A stalled leader gives way only to disks that complete them in less time than its stall has
	// lasted, so disks that are all slow do not pass the leadership around.
	electionFsyncs = 10
	// successorTimeout limits one search for a successor, beyond the disk latency that it accepts.
	successorTimeout = time.Second
	// successorRetry is the pause between two searches.
	successorRetry = 200 * time.Millisecond
	// targetProbeWait is how long a leadership transfer waits for the disk probes of its targets.
	targetProbeWait = 250 * time.Millisecond
)

// watchDisk publishes the state of the disk until the node closes, and makes a stalled leader look
// for a successor (rule 19).
func (n *Node) watchDisk() {
	tick := time.NewTicker(stallTick)
	defer tick.Stop()
	var searching atomic.Bool
	for {
		select {
		case <-tick.C:
		case <-n.ctx.Done():
			return
		}
		stalled, running := n.disk.check()
		n.transport.Disk.Stalled.Store(stalled)
		if running < stallThreshold || !n.mayResign(n.raft.CurrentTerm()) || searching.Swap(true) {
			continue
		}
		n.spawn(func() {
			defer searching.Store(false)
			n.giveWay(running)
			select {
			case <-time.After(successorRetry):
			case <-n.ctx.Done():
			}
		})
	}
}

// mayResign reports whether this node leads in the given term and has not resigned yet.
func (n *Node) mayResign(term uint64) bool {
	now := n.raft.leadership()
	return now.Local && now.Term == term && !n.transport.Disk.HasResigned(term)
}

// giveWay resigns if the other voters can elect a leader without this node, whose oldest disk
// operation has been running for the given time. Raft's own transfer would need Raft's main
// goroutine, which may be waiting for the disk.
func (n *Node) giveWay(running time.Duration) {
	term := n.raft.CurrentTerm()
	successor, successorTerm := n.findSuccessor(running / electionFsyncs)
	if _, running = n.stores.OldestOperation(); successor == "" || running < stallThreshold || !n.mayResign(term) {
		return
	}
	n.reasons.stepDown(term, fmt.Sprintf("the disk of leader %s was stalled for %v, and %s can lead",
		peer.NodeID(n.server), running.Round(stallTick), peer.NodeID(successor)))
	n.transport.Disk.Resign(term)
	n.notifyRaftChanged()
	if successorTerm > term {
		return // the others have already replaced this node, and an election would depose their leader
	}
	// If this fails, the followers' heartbeat timeout starts the election.
	err := n.transport.TimeoutNow(raft.ServerID(successor), raft.ServerAddress(successor), &raft.TimeoutNowRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(n.server), Addr: []byte(n.server)},
	}, &raft.TimeoutNowResponse{})
	if err != nil {
		n.log.Debug("failed to ask the successor to start an election", "error", err)
	}
}

// findSuccessor returns a voter that can win an election among the voters whose disk latency is at
// most limit, and its term. server is "" if there is none.
func (n *Node) findSuccessor(limit time.Duration) (server string, term uint64) {
	ctx, cancel := context.WithTimeout(n.ctx, limit+successorTimeout)
	defer cancel()
	voters := n.Voters()
	others := slices.DeleteFunc(slices.Clone(voters), func(s string) bool { return s == n.server })
	probes := n.probeDisks(ctx, others)
	var healthy []diskProbe
	for range others {
		p := <-probes
		if p.err != nil || p.Quarantined != "" || p.extension.DiskLatency > limit {
			continue
		}
		healthy = append(healthy, p)
		// A voter grants its vote only to a log that is at least as long as its own.
		slices.SortFunc(healthy, func(a, b diskProbe) int {
			return cmp.Or(cmp.Compare(a.LastTerm, b.LastTerm), cmp.Compare(a.LastIndex, b.LastIndex))
		})
		if best := healthy[len(healthy)-1]; len(healthy) > len(voters)/2 {
			for _, p := range healthy {
				if p.LastTerm == best.LastTerm && p.LastIndex == best.LastIndex && !p.extension.Incomplete &&
					!p.extension.LeftBehind {
					return p.server, p.Term
				}
			}
		}
	}
	return "", 0
}

// withoutStalled removes the servers whose disk takes no entries from the targets of a leadership
// transfer. A server that is full or does not answer in time is kept only if there is no better one,
// since all disks may be full or slow.
func (n *Node) withoutStalled(ctx context.Context, targets []raft.ServerID) []raft.ServerID {
	ctx, cancel := context.WithTimeout(ctx, targetProbeWait)
	defer cancel()
	var servers []string
	for _, id := range targets {
		servers = append(servers, string(id))
	}
	var prompt, unknown []raft.ServerID
	probes := n.probeDisks(ctx, servers)
	for range servers {
		switch p := <-probes; {
		case p.extension.DiskStall != "", p.extension.LeftBehind, n.lacksSpace(p.server):
		case p.extension.DiskFull:
			unknown = append(unknown, raft.ServerID(p.server))
		case p.err == nil && p.extension.DiskLatency < targetProbeWait && p.Quarantined == "" && !p.extension.Incomplete:
			prompt = append(prompt, raft.ServerID(p.server))
		default:
			unknown = append(unknown, raft.ServerID(p.server))
		}
	}
	if len(prompt) == 0 {
		prompt = unknown
	}
	return slices.DeleteFunc(slices.Clone(targets), func(id raft.ServerID) bool { return !slices.Contains(prompt, id) })
}

// diskProbe is a server's answer to opProbeDisk.
type diskProbe struct {
	server string
	reply
	err error
}

// probeDisks asks servers to probe their disks. The channel delivers one result per server, at the
// latest when ctx ends.
func (n *Node) probeDisks(ctx context.Context, servers []string) <-chan diskProbe {
	results := make(chan diskProbe, len(servers))
	for _, server := range servers {
		if !n.spawn(func() {
			r, err := n.sendRequest(ctx, server, request{Op: opProbeDisk})
			if strings.HasPrefix(r.Error, unsupportedRequest) {
				// An older release cannot probe, and counts as healthy if it answers.
				r, err = n.sendRequest(ctx, server, request{Op: opStatus})
			}
			results <- diskProbe{server, r, err}
		}) {
			results <- diskProbe{server: server, err: ErrClosed}
		}
	}
	return results
}

// probeReply answers opProbeDisk.
func (n *Node) probeReply() (r reply) {
	latency, err := n.disk.probe()
	if err != nil {
		r.Error = err.Error()
	}
	r.Term, r.Quarantined = n.raft.CurrentTerm(), n.identity.Get().Quarantined
	r.LastTerm, r.LastIndex = n.raft.lastLog()
	r.extension = replyExtension{DiskLatency: latency, DiskStall: n.disk.stall(),
		Incomplete: n.eligibility.Incomplete.Load()}
	r.extension.DiskFull, r.extension.LeftBehind = n.space.State().Full, n.leftBehind()
	return r
}

// leadershipDuringStall corrects Raft's view of the leadership, which cannot change while Raft
// waits for the disk. Clients then leave a leader that has resigned, and find its successor.
func (n *Node) leadershipDuringStall(now Leadership) Leadership {
	disk := &n.transport.Disk
	if term, server := disk.NewLeader(); disk.Stalled.Load() &&
		(term > now.Term || term == now.Term && now.Server == "") {
		return Leadership{Term: term, Server: server}
	}
	if now.Local && disk.HasResigned(now.Term) {
		return Leadership{Term: now.Term}
	}
	return now
}
