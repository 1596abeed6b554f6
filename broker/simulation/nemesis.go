package simulation

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/broker/internal/test/nativecheck"
)

// Nemesis injects seeded random faults into a cluster. At most one node at a time is down,
// partitioned or delayed, except in a power failure, a disk stall or a slow period, which can affect
// all nodes (rule 25).
type Nemesis struct {
	cluster   *Cluster
	history   *history.History
	rand      *rand.Rand
	clients   []string              // hosts whose connections may be reset
	amqp      *amqpClients          // may be nil
	native    *nativecheck.Workload // nil until startNative starts it
	seed      uint64
	lossyNode int            // only this node ever loses data, since earlier corruption can stay undetected
	Did       map[string]int // number of injected faults, by name
	annotator annotator
	samples   map[uint64][]sample // by log index; nil in a run without a ledger

	wrongClock wrongClock
}

// fault is something that a nemesis can do to node i.
type fault struct {
	name   string
	weight int // relative frequency
	do     func(n *Nemesis, ctx context.Context, i int)
}

// usualFaults lists the faults of a run with all clients.
var usualFaults = []fault{
	{"partition", 4, (*Nemesis).partition},
	{"isolate", 3, (*Nemesis).isolate},
	{"one-way", 3, (*Nemesis).oneWay},
	{"bridge", 2, (*Nemesis).bridge},
	{"flapping", 2, (*Nemesis).flapping},
	{"late", 2, (*Nemesis).addLatency},
	{"freeze", 2, (*Nemesis).freeze},
	{"crash", 6, (*Nemesis).crash},
	{"vanish", 2, (*Nemesis).vanish},
	{"power", 2, (*Nemesis).power},
	{"restart", 3, (*Nemesis).restart},
	{"rolling restart", 1, (*Nemesis).rollingRestart},
	{"transfer", 2, (*Nemesis).transfer},
	{"repeated transfer", 2, (*Nemesis).repeatTransfer},
	{"client freeze", 2, (*Nemesis).freezeClients},
	{"snapshot", 3, (*Nemesis).snapshot},
	{"reset", 2, (*Nemesis).reset},
	{"clock", 3, (*Nemesis).skewClock},
	{"disk", 1, (*Nemesis).failDisk},
	{"stall", 2, (*Nemesis).stallDisks},
	{"slow", 1, (*Nemesis).slowDown},
	{"wipe", 1, (*Nemesis).wipe},
	{"old data", 1, (*Nemesis).restoreOldData},
	{"rot", 1, (*Nemesis).corrupt},
}

// Run injects one random fault after another until ctx ends.
func (n *Nemesis) Run(ctx context.Context) {
	faults, total := usualFaults, 0
	if n.cluster.failovers {
		faults = failoverFaults
	}
	for _, f := range faults {
		total += f.weight
	}
	for {
		pause(ctx, n.between(50*time.Millisecond, 1500*time.Millisecond))
		if n.amqp != nil {
			n.startNative()
			n.amqp.beforeFault(ctx, n.native)
		}
		if ctx.Err() != nil {
			break
		}
		n.annotator.annotate(n.cluster)
		pick := n.rand.IntN(total)
		for _, f := range faults {
			pick -= f.weight
			if pick < 0 {
				i := n.victim()
				if n.cluster.machines[i].process == nil {
					break // the node failed to start, which is already recorded as a violation
				}
				n.cluster.Log.Info("nemesis injects a fault", "does", f.name, "to", n.cluster.machines[i].name)
				n.Did[f.name]++
				f.do(n, ctx, i)
				break
			}
		}
		n.checkNodes()
		if n.samples != nil && !n.cluster.corrupted { // a read could start a repair during the next fault
			n.sampleHoldings()
		}
	}
}

// healAll heals the network and starts all nodes that are down.
func (n *Nemesis) healAll() {
	n.cluster.Net.Heal()
	n.startAll()
}

// checkNodes records a violation for each node that exited unexpectedly, and restarts it.
func (n *Nemesis) checkNodes() {
	for _, i := range n.cluster.Up() {
		if err, ended := n.cluster.Ended(i); ended {
			n.history.Violation("node %s exited unexpectedly: %v", n.cluster.machines[i].name, err)
			n.cluster.Crash(i, 0)
		}
	}
	n.startAll()
}

func (n *Nemesis) startAll() {
	for _, i := range n.rand.Perm(Nodes) {
		n.start(i)
	}
}

func (n *Nemesis) start(i int) {
	if err := n.cluster.Start(i); err != nil {
		n.history.Violation("%v", err)
		return
	}
	n.checkStored(i)
}

func (n *Nemesis) between(minimum, maximum time.Duration) time.Duration {
	return minimum + time.Duration(n.rand.Int64N(int64(maximum-minimum)))
}

// victim picks the leader half of the time, or more often in a run of failovers, and a random node
// otherwise.
func (n *Nemesis) victim() int {
	if leader := n.cluster.Leader(); leader >= 0 && (n.rand.IntN(2) == 0 || n.cluster.failovers && n.rand.IntN(2) == 0) {
		return leader
	}
	return n.rand.IntN(Nodes)
}

// hold lets a fault last for a random time, and sometimes injects a minor second fault meanwhile.
func (n *Nemesis) hold(ctx context.Context, maximum time.Duration) {
	pause(ctx, n.between(50*time.Millisecond, maximum))
	switch i := n.rand.IntN(Nodes); n.rand.IntN(6) {
	case 0:
		n.transfer(ctx, i)
	case 1:
		n.snapshot(ctx, i)
	case 2:
		n.reset(ctx, i)
	default:
		return
	}
	pause(ctx, n.between(50*time.Millisecond, maximum))
}

// trip picks the number of file operations before a crash; 0 means immediately.
func (n *Nemesis) trip() int64 {
	if n.rand.IntN(3) == 0 {
		return 0
	}
	return 1 + n.rand.Int64N(40)
}

func (n *Nemesis) crash(ctx context.Context, i int) {
	n.cluster.Crash(i, n.trip())
	n.hold(ctx, 2*time.Second)
	if n.rand.IntN(4) == 0 {
		n.cluster.Move(i)
	}
	n.start(i)
}

// vanish crashes a node and cuts off its host, so that peers see silence instead of a reset.
func (n *Nemesis) vanish(ctx context.Context, i int) {
	names := n.cluster.Names()
	for _, other := range append(names, n.clients...) {
		if other != names[i] {
			n.cutBoth(names[i], other)
		}
	}
	n.cluster.Crash(i, 0)
	n.hold(ctx, 2500*time.Millisecond)
	n.cluster.Net.Heal()
	n.start(i)
}

// power simulates a power failure: it crashes all nodes at once and restarts them. One clock may
// jump meanwhile. At an older feature level, the cluster clock then jumps by its lag (rule 14).
func (n *Nemesis) power(ctx context.Context, i int) {
	n.cluster.Crash(i, n.trip())
	for _, j := range n.rand.Perm(Nodes) {
		n.cluster.Crash(j, 0)
	}
	n.skewClock(ctx, i)
	if n.cluster.levelHeld.Load() {
		n.history.ClockSet()
	}
	pause(ctx, n.between(0, 2*time.Second))
	for _, j := range n.rand.Perm(Nodes) {
		if n.rand.IntN(4) == 0 {
			n.cluster.Move(j)
		}
		n.start(j)
		pause(ctx, n.between(0, 300*time.Millisecond))
	}
}

func (n *Nemesis) restart(ctx context.Context, i int) {
	n.stop(i)
	n.hold(ctx, time.Second)
	n.start(i)
}

func (n *Nemesis) stop(i int) {
	if err := n.cluster.Stop(i); err != nil {
		n.history.Violation("stopping %s: %v", n.cluster.machines[i].name, err)
	}
}

// rollingRestart restarts the nodes one at a time, waiting for each to catch up. Without that wait,
// the restarts could count as an outage of the whole cluster.
func (n *Nemesis) rollingRestart(ctx context.Context, _ int) {
	for _, i := range n.rand.Perm(Nodes) {
		if !n.restartAndWait(i) {
			return
		}
		pause(ctx, n.between(0, time.Second))
	}
}

// restartAndWait restarts a node and reports whether it caught up in time.
func (n *Nemesis) restartAndWait(i int) bool {
	n.stop(i)
	n.start(i)
	if n.cluster.machines[i].process == nil { // the failure to start is already recorded as a violation
		return false
	}
	if !await(recoveryTimeout, func() bool { return n.cluster.Server(i).Node().CaughtUp() }) {
		n.history.Violation("node %s had not caught up %v after a restart", n.cluster.machines[i].name, recoveryTimeout)
		return false
	}
	return true
}

// await polls a condition and reports whether it became true within the timeout.
func await(within time.Duration, condition func() bool) bool {
	for deadline := time.Now().Add(within); !condition(); time.Sleep(poll) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

func (n *Nemesis) transfer(context.Context, int) {
	if leader := n.cluster.Leader(); leader >= 0 {
		within, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if s := n.cluster.Server(leader); n.rand.IntN(2) == 0 {
			_ = s.Broker().HandOver(within)
		} else { // with entries in flight, as before a repair
			_ = s.Node().TransferLeadership(within)
		}
	}
}

func (n *Nemesis) snapshot(_ context.Context, i int) {
	if n.cluster.machines[i].process != nil {
		_ = n.cluster.Server(i).Node().Snapshot()
	}
}

func (n *Nemesis) reset(context.Context, int) {
	if len(n.clients) > 0 {
		host := n.clients[n.rand.IntN(len(n.clients))]
		n.cluster.timeline.lasts(wasReset, host, 0)
		n.cluster.Net.Reset(host)
	}
}
