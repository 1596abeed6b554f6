package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/network"
)

// rejoinTimeout is how long to wait for a restarted node to find a leader.
const rejoinTimeout = 10 * time.Second

// catchUpTimeout is how long a node that lost data may take to become a healthy voter again.
const catchUpTimeout = 60 * time.Second

// injector implements the faults for a cluster whose nodes are child processes.
type injector struct {
	*nemesis
	cluster  *cluster
	history  *history.History
	workload *workload
	burst    func(time.Duration)  // makes clients work at full speed; may be nil
	freeze   func() (thaw func()) // silences some native clients; may be nil

	stalls durations // the longest gap between confirms in each fault that left a majority connected

	snapshots snapshotRounds
}

// faults returns all faults that this machine supports. Faults that destroy data are restricted to
// one node per run, because corruption can stay undetected for long and the other replicas must be
// intact meanwhile.
func (inj *injector) faults() []fault {
	victim := 1 + inj.rand.IntN(len(inj.nodes))
	faults := []fault{
		{"kill", 6, inj.kill, 0},
		{"kill all", 2, inj.killAll, 0},
		{"pause", 4, inj.pause, 0},
		{"restart", 3, inj.restart, 0},
		{"partition", 4, inj.partition, 0},
		{"isolation", 3, inj.isolate, 0},
		{"one-way loss", 3, inj.cutOneWay, 0},
		{"bridge", 2, inj.bridge, 0},
		{"flapping", 2, inj.flap, 0},
		{"slow link", 2, inj.slowLink, 0},
		{"slow disk", 2, inj.slowDisk, 0},
		{"stalled disk", 2, inj.stallDisk, 0},
		{"hung disk", 2, inj.hangDisk, 0},
		{"failing disk", 3, inj.failDisk, 0},
		{"clock jump", 4, inj.jumpClock, 0},
		{"transfer", 3, inj.transfer, 0},
		{"repeated transfer", 3, inj.repeatTransfer, 0},
		{"client freeze", 3, inj.freezeClients, 0},
		{"rolling restart", 1, inj.rollingRestart, 0},
		{snapshotFault, 2, inj.interruptSnapshot, 0},
		{"wipe", 1, inj.wipe, victim},
		{"removal", 1, inj.remove, victim},
		{"old data", 1, inj.restoreOldData, victim},
		{"rot", 2, inj.corruptFile, victim},
	}
	if small := inj.cluster.smallDiskNode(); small >= 0 {
		faults = append(faults, fault{fullDiskFault, 2, inj.fillDisk, small + 1})
	}
	if inj.cluster.net.CanLose() {
		faults = append(faults, fault{"packet loss", 3, inj.dropPackets, 0})
	}
	faults = append(faults, inj.slowFaults()...)
	for i, f := range faults {
		faults[i].inject = func(ctx context.Context, node int) error {
			inj.cluster.faults.current = f.name
			return inj.checkCrashes(f.inject(ctx, node))
		}
	}
	return faults
}

// checkCrashes runs after each fault; err is the error from injecting that fault. If a node has
// exited on its own, checkCrashes records a violation, heals the network and restarts the nodes. It
// then discards err, which the crash may have caused.
func (inj *injector) checkCrashes(err error) error {
	ended := errors.Is(err, localcluster.ErrEnded)
	if ended {
		inj.history.Violation("%v", err)
	}
	for i, m := range inj.cluster.nodes {
		if m.Ended() {
			ended = true
			inj.history.Violation("%v", inj.cluster.kill(i))
		}
	}
	if !ended {
		return err
	}
	err = inj.cluster.net.Heal()
	for i, m := range inj.cluster.nodes {
		if m.paused {
			err = errors.Join(err, inj.cluster.resume(i))
		}
		if !m.Running() {
			err = errors.Join(err, inj.cluster.start(i))
		}
	}
	return err
}

func (inj *injector) kill(ctx context.Context, node int) error {
	return inj.runMinorityFault(ctx, 3*time.Second, func() error { return inj.cluster.kill(node) }, func() error { return inj.rejoin(ctx, node) })
}

// rejoin starts a node and waits until it knows a leader. Until then the node counts as down: if
// another node were killed meanwhile, the cluster could behave as if all nodes had restarted, and
// take its time from the next leader's wall clock.
func (inj *injector) rejoin(ctx context.Context, node int) error {
	if err := inj.cluster.start(node); err != nil {
		return err
	}
	// A timeout is ignored, because the final checks report a node that never rejoins.
	_ = await(ctx, rejoinTimeout, "the node to rejoin", func(ctx context.Context) error {
		s, err := inj.cluster.status(ctx, node)
		if err == nil && s.Leader == "" {
			err = errors.New("no leader")
		}
		return err
	})
	return nil
}

// killAll kills and restarts all nodes. Unlike a power failure, it does not lose unsynced writes,
// because the kernel keeps running.
func (inj *injector) killAll(ctx context.Context, _ int) error {
	inj.cluster.killedAll.Store(true)
	for _, i := range inj.rand.Perm(len(inj.cluster.nodes)) {
		if err := inj.cluster.kill(i); err != nil {
			return err
		}
	}
	inj.hold(ctx, time.Second)
	if err := inj.resetClocks(); err != nil {
		return err
	}
	for _, i := range inj.rand.Perm(len(inj.cluster.nodes)) {
		if err := inj.cluster.start(i); err != nil {
			return err
		}
		inj.hold(ctx, 300*time.Millisecond)
	}
	return nil
}

func (inj *injector) pause(ctx context.Context, node int) error {
	inj.startBurst(ctx)
	if err := inj.cluster.pause(node); err != nil {
		return err
	}
	inj.hold(ctx, 5*time.Second)
	return inj.cluster.resume(node)
}

// restart shuts a node down gracefully and starts it again. A leader transfers leadership before it
// exits.
func (inj *injector) restart(ctx context.Context, node int) error {
	inj.startBurst(ctx)
	if err := inj.cluster.stop(node); err != nil {
		inj.history.Violation("%v", err)
	}
	inj.hold(ctx, time.Second)
	return inj.rejoin(ctx, node)
}

// cut drops all traffic on the given routes for a while. The routes must leave two nodes connected.
func (inj *injector) cut(ctx context.Context, routes ...network.Route) error {
	return inj.runMinorityFault(ctx, 5*time.Second, func() error { return inj.cluster.net.Cut(routes...) }, inj.cluster.net.Heal)
}

// routesOf returns the routes between a node and its peers, in both directions.
func (inj *injector) routesOf(node int) (routes []network.Route) {
	for other := range inj.cluster.nodes {
		if other != node {
			routes = append(routes, network.Route{From: node, To: other}, network.Route{From: other, To: node})
		}
	}
	return routes
}

// partition disconnects a node from its peers. Clients can still reach it.
func (inj *injector) partition(ctx context.Context, node int) error {
	return inj.cut(ctx, inj.routesOf(node)...)
}

// isolate disconnects a node from its peers and from the clients.
func (inj *injector) isolate(ctx context.Context, node int) error {
	return inj.cut(ctx, append(inj.routesOf(node), network.Route{From: node, To: network.Clients}, network.Route{From: network.Clients, To: node})...)
}

// cutOneWay drops either the traffic from a node to its peers or the traffic in the other
// direction.
func (inj *injector) cutOneWay(ctx context.Context, node int) error {
	var routes []network.Route
	inbound := inj.rand.IntN(2) == 0
	for _, route := range inj.routesOf(node) {
		if (route.To == node) == inbound {
			routes = append(routes, route)
		}
	}
	return inj.cut(ctx, routes...)
}

// bridge disconnects the other two nodes from each other. Both can still reach the given node.
func (inj *injector) bridge(ctx context.Context, node int) error {
	one := (node + 1) % len(inj.cluster.nodes)
	other := (node + 2) % len(inj.cluster.nodes)
	return inj.cut(ctx, network.Route{From: one, To: other}, network.Route{From: other, To: one})
}

// flap partitions and reconnects a node several times.
func (inj *injector) flap(ctx context.Context, node int) error {
	for range 3 + inj.rand.IntN(8) {
		inj.startBurst(ctx)
		if err := inj.cluster.net.Cut(inj.routesOf(node)...); err != nil {
			return err
		}
		inj.hold(ctx, 700*time.Millisecond)
		if err := inj.cluster.net.Heal(); err != nil {
			return err
		}
		inj.hold(ctx, 700*time.Millisecond)
	}
	return nil
}

// slowLink delays a node's outgoing traffic or limits its bandwidth.
func (inj *injector) slowLink(ctx context.Context, node int) error {
	link := network.Impairment{Rate: 200_000 << inj.rand.IntN(5)}
	if inj.cluster.net.CanDelay() && inj.rand.IntN(2) == 0 {
		link = network.Impairment{Delay: inj.randomDuration(time.Millisecond, 100*time.Millisecond)}
	}
	if err := inj.cluster.net.Slow(node, link); err != nil {
		return err
	}
	inj.hold(ctx, 5*time.Second)
	return inj.cluster.net.Heal()
}

// dropPackets drops up to 20% of a node's incoming packets.
func (inj *injector) dropPackets(ctx context.Context, node int) error {
	if err := inj.cluster.net.Slow(node, network.Impairment{Loss: 1 + inj.rand.IntN(20)}); err != nil {
		return err
	}
	inj.hold(ctx, 5*time.Second)
	return inj.cluster.net.Heal()
}

// wipe deletes a node's data directory, so that the node rejoins as a new Raft server. The next
// fault waits until the node is a voter again.
func (inj *injector) wipe(ctx context.Context, node int) error {
	return inj.alterData(ctx, node, func(data string) error { return os.RemoveAll(data) })
}

// restoreOldData replaces a node's data directory with a copy taken a few seconds earlier.
func (inj *injector) restoreOldData(ctx context.Context, node int) error {
	data := inj.cluster.nodes[node].data
	old := data + ".old"
	if err := inj.cluster.kill(node); err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(old), os.CopyFS(old, os.DirFS(data)), inj.cluster.start(node)); err != nil {
		return err
	}
	inj.hold(ctx, 5*time.Second)
	return inj.alterData(ctx, node, func(data string) error { return errors.Join(os.RemoveAll(data), os.Rename(old, data)) })
}

// alterData kills a node, calls change on its data directory, restarts the node and waits until the
// cluster is healthy.
func (inj *injector) alterData(ctx context.Context, node int, change func(data string) error) error {
	if _, err := inj.cluster.awaitHealthy(ctx, catchUpTimeout); err != nil { // the other nodes must be caught up
		inj.reportUnhealthy(ctx, "before "+inj.cluster.nodes[node].id+" lost data", err)
		return nil
	}
	inj.startBurst(ctx)
	if err := inj.cluster.kill(node); err != nil {
		return err
	}
	if err := change(inj.cluster.nodes[node].data); err != nil {
		return fmt.Errorf("change the data of %s: %w", inj.cluster.nodes[node].id, err)
	}
	inj.hold(ctx, time.Second)
	if err := inj.cluster.start(node); err != nil {
		return err
	}
	_, err := inj.cluster.awaitHealthy(context.WithoutCancel(ctx), catchUpTimeout)
	inj.reportUnhealthy(ctx, "after "+inj.cluster.nodes[node].id+" lost data", err)
	return nil
}

// reportUnhealthy records a violation if err, the result of waiting for a healthy cluster, shows
// that the cluster failed to recover with no fault active. It records nothing if the wait ended
// only because ctx was done, or if the run was interrupted.
func (inj *injector) reportUnhealthy(ctx context.Context, when string, err error) {
	if err != nil && err != ctx.Err() && ctx.Err() != context.Canceled {
		inj.history.Violation("%s: %v", when, err)
	}
}
