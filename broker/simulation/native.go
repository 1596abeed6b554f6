package simulation

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nativecheck"
	"github.com/warrenmq/warren/fsm"
)

// nativePace is the mean pause between the messages of package nativecheck, outside bursts.
const nativePace = 200 * time.Millisecond

// resetDelay is how long a client may take to notice that its connection was reset.
const resetDelay = 10 * time.Millisecond

// startNative starts the clients of package nativecheck, once the feature level allows it.
func (n *Nemesis) startNative() {
	c := n.cluster
	if n.native != nil || !slices.ContainsFunc(c.Up(), func(i int) bool {
		return c.Server(i).Machine().FeatureLevel() == fsm.MaxFeatureLevel()
	}) {
		return
	}
	n.clients = append(n.clients, nativecheck.ExposedSubscriber, nativecheck.ExposedWorker)
	n.native = nativecheck.Start(nativecheck.Config{Servers: c.Addresses(), Seed: n.seed, History: n.history,
		Pace: nativePace, Patience: amqpPatience,
		Dial: func(ctx context.Context, host, address string) (net.Conn, error) {
			return c.Net.Attach(host).Dial(ctx, address)
		}})
}

// freezeClients silences some native clients. One time in three, the leader changes meanwhile, and
// again as they return.
func (n *Nemesis) freezeClients(ctx context.Context, _ int) {
	if n.native == nil {
		return
	}
	frozen, cancel := context.WithTimeout(ctx, n.between(time.Second, nativecheck.MaxFreeze))
	defer cancel()
	thaw := n.native.Freeze()
	var thawing sync.WaitGroup
	defer thawing.Wait()
	thawing.Go(func() {
		<-frozen.Done()
		thaw()
	})
	if n.rand.IntN(3) == 0 {
		pause(frozen, n.between(0, 3*time.Second))
		n.changeLeader(ctx)
		<-frozen.Done()
		n.repeatTransfer(ctx, 0)
	}
}

// awaitClientRecordsDeleted checks that no native session outlasts its client. The clients must have
// stopped, or be about to.
func (n *Nemesis) awaitClientRecordsDeleted() {
	var left []fsm.RecordClient
	if !await(drainTimeout, func() bool {
		leader := n.cluster.Leader()
		if leader >= 0 {
			left = n.cluster.Server(leader).Machine().ClientRecords()
		}
		return leader >= 0 && len(left) == 0
	}) {
		n.history.Violation("%d records of native sessions remained %v after the clients stopped", len(left), drainTimeout)
	}
}

// forNative converts the timeline of the given nodes, which must no longer change.
func (t *timeline) forNative(nodes []string, origin time.Time) nativecheck.Timeline {
	out := nativecheck.Timeline{Origin: origin, Nodes: len(nodes)}
	for _, l := range t.leaderships {
		if !l.serving.IsZero() {
			out.Terms = append(out.Terms, nativecheck.Term{Period: nativecheck.Period{Start: l.serving, End: l.end},
				Node: slices.Index(nodes, l.node)})
		}
	}
	for _, tr := range t.troubles {
		add := func(recovery time.Duration, converted nativecheck.Trouble) {
			if converted.Start = tr.start; !tr.end.IsZero() {
				converted.End = tr.end.Add(recovery)
			}
			out.Troubles = append(out.Troubles, converted)
		}
		switch node, peer := slices.Index(nodes, tr.node), slices.Index(nodes, tr.peer); {
		case tr.kind == down:
			add(0, nativecheck.Trouble{Kind: nativecheck.Down, Node: node})
		case tr.kind == slow || tr.kind == stalled:
			add(catchUpTime, nativecheck.Trouble{Kind: nativecheck.Impaired, Node: node})
		case tr.kind == cut && node >= 0 && peer >= 0:
			add(catchUpTime, nativecheck.Trouble{Kind: nativecheck.PeerCut, Node: node, Peer: peer})
		case tr.kind == cut && node >= 0: // a client is always cut off in both directions
			add(catchUpTime, nativecheck.Trouble{Kind: nativecheck.ClientCut, Node: node, Host: tr.peer})
		case tr.kind == wasReset:
			for i := range nodes {
				add(resetDelay, nativecheck.Trouble{Kind: nativecheck.Reset, Node: i, Host: tr.node})
			}
		}
	}
	return out
}
