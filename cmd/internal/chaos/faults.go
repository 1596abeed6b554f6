package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/cmd/internal/chaos/network"
	"github.com/warrenmq/warren/cmd/internal/localcluster"
)

// backWithin bounds how long a node that was started is waited for.
const backWithin = 10 * time.Second

// catchUpWithin bounds how long a node that lost data may take to be whole again.
const catchUpWithin = 60 * time.Second

// harm is what can be done to a cluster whose processes are this one's children.
type harm struct {
	*nemesis
	cluster *cluster
	history *history.History
	work    *workload

	standstills times // while a majority was well and connected, the longest of each fault
}

// faults are all of them. One node has a bad disk: damage that nobody has read yet is there for long, so another node may not
// lose data in the same run.
func (h *harm) faults() []fault {
	bad := 1 + h.rand.IntN(len(h.nodes))
	faults := []fault{
		{"kill", 6, h.kill, 0},
		{"kill all", 2, h.killAll, 0},
		{"pause", 4, h.pause, 0},
		{"restart", 3, h.restart, 0},
		{"partition", 4, h.partition, 0},
		{"isolation", 3, h.isolation, 0},
		{"one-way loss", 3, h.oneWay, 0},
		{"bridge", 2, h.bridge, 0},
		{"flapping", 2, h.flapping, 0},
		{"slow link", 2, h.slow, 0},
		{"slow disk", 2, h.slowDisk, 0},
		{"hung disk", 2, h.hangDisk, 0},
		{"failing disk", 3, h.failDisk, 0},
		{"clock jump", 4, h.jumpClock, 0},
		{"transfer", 3, h.transfer, 0},
		{"rolling restart", 1, h.roll, 0},
		{"wipe", 1, h.wipe, bad},
		{"removal", 1, h.remove, bad},
		{"old data", 1, h.oldData, bad},
		{"rot", 2, h.rot, bad},
	}
	if small := h.cluster.small(); small >= 0 {
		faults = append(faults, fault{"full disk", 2, h.fillDisk, small + 1})
	}
	if h.cluster.net.CanLose() {
		faults = append(faults, fault{"packet loss", 3, h.lose, 0})
	}
	for i, f := range faults {
		faults[i].do = func(ctx context.Context, node int) error { return h.survived(f.do(ctx, node)) }
	}
	return faults
}

// survived looks, after a fault, who ended by itself, which is a violation, and undoes whatever was done then. That may have been
// before the fault, which then failed in some way of its own.
func (h *harm) survived(err error) error {
	ended := errors.Is(err, localcluster.ErrEnded)
	if ended {
		h.history.Violation("%v", err)
	}
	for i, m := range h.cluster.nodes {
		if m.Ended() {
			ended = true
			h.history.Violation("%v", h.cluster.kill(i))
		}
	}
	if !ended {
		return err
	}
	err = h.cluster.net.Heal()
	for i, m := range h.cluster.nodes {
		if m.paused {
			err = errors.Join(err, h.cluster.resume(i))
		}
		if !m.Running() {
			err = errors.Join(err, h.cluster.start(i))
		}
	}
	return err
}

func (h *harm) kill(ctx context.Context, node int) error {
	return h.outlived(ctx, 3*time.Second, func() error { return h.cluster.kill(node) }, func() error { return h.bring(ctx, node) })
}

// bring starts a node and waits until it has a leader. It is one of those that are down until then: were another one killed meanwhile, the
// cluster might take it for a start of all nodes, and go by the wall clock of the next leader.
func (h *harm) bring(ctx context.Context, node int) error {
	if err := h.cluster.start(node); err != nil {
		return err
	}
	_ = await(ctx, backWithin, "the node is back", func(ctx context.Context) error { // if not, the checks at the end tell
		s, err := h.cluster.status(ctx, node)
		if err == nil && s.Leader == "" {
			err = errors.New("it has no leader")
		}
		return err
	})
	return nil
}

// killAll is a power cut without the loss of what the disks had not written: the kernel lives on.
func (h *harm) killAll(ctx context.Context, _ int) error {
	for _, i := range h.rand.Perm(len(h.cluster.nodes)) {
		if err := h.cluster.kill(i); err != nil {
			return err
		}
	}
	h.hold(ctx, time.Second)
	if err := h.rightClocks(); err != nil {
		return err
	}
	for _, i := range h.rand.Perm(len(h.cluster.nodes)) {
		if err := h.cluster.start(i); err != nil {
			return err
		}
		h.hold(ctx, 300*time.Millisecond)
	}
	return nil
}

func (h *harm) pause(ctx context.Context, node int) error {
	if err := h.cluster.pause(node); err != nil {
		return err
	}
	h.hold(ctx, 5*time.Second)
	return h.cluster.resume(node)
}

// restart stops a node in order: a leader hands leadership over first.
func (h *harm) restart(ctx context.Context, node int) error {
	if err := h.cluster.stop(node); err != nil {
		h.history.Violation("%v", err)
	}
	h.hold(ctx, time.Second)
	return h.bring(ctx, node)
}

// cut loses what goes some ways for a while. Two nodes still reach each other.
func (h *harm) cut(ctx context.Context, ways ...network.Way) error {
	return h.outlived(ctx, 5*time.Second, func() error { return h.cluster.net.Cut(ways...) }, h.cluster.net.Heal)
}

// around returns the ways between a node and the others, both directions.
func (h *harm) around(node int) (ways []network.Way) {
	for other := range h.cluster.nodes {
		if other != node {
			ways = append(ways, network.Way{From: node, To: other}, network.Way{From: other, To: node})
		}
	}
	return ways
}

// partition cuts a node off from the others; clients still reach it.
func (h *harm) partition(ctx context.Context, node int) error {
	return h.cut(ctx, h.around(node)...)
}

// isolation cuts a node off from everybody.
func (h *harm) isolation(ctx context.Context, node int) error {
	return h.cut(ctx, append(h.around(node), network.Way{From: node, To: network.Clients}, network.Way{From: network.Clients, To: node})...)
}

// oneWay loses what a node sends to, or hears from, the others.
func (h *harm) oneWay(ctx context.Context, node int) error {
	var ways []network.Way
	hears := h.rand.IntN(2) == 0
	for _, w := range h.around(node) {
		if (w.To == node) == hears {
			ways = append(ways, w)
		}
	}
	return h.cut(ctx, ways...)
}

// bridge lets a node reach both others, which do not reach each other.
func (h *harm) bridge(ctx context.Context, node int) error {
	one := (node + 1) % len(h.cluster.nodes)
	other := (node + 2) % len(h.cluster.nodes)
	return h.cut(ctx, network.Way{From: one, To: other}, network.Way{From: other, To: one})
}

// flapping cuts a node off and lets it back in, again and again.
func (h *harm) flapping(ctx context.Context, node int) error {
	for range 3 + h.rand.IntN(8) {
		if err := h.cluster.net.Cut(h.around(node)...); err != nil {
			return err
		}
		h.hold(ctx, 700*time.Millisecond)
		if err := h.cluster.net.Heal(); err != nil {
			return err
		}
		h.hold(ctx, 700*time.Millisecond)
	}
	return nil
}

// slow makes what a node sends late, or little at a time.
func (h *harm) slow(ctx context.Context, node int) error {
	link := network.Link{Rate: 200_000 << h.rand.IntN(5)}
	if h.cluster.net.CanDelay() && h.rand.IntN(2) == 0 {
		link = network.Link{Delay: h.between(time.Millisecond, 100*time.Millisecond)}
	}
	if err := h.cluster.net.Slow(node, link); err != nil {
		return err
	}
	h.hold(ctx, 5*time.Second)
	return h.cluster.net.Heal()
}

// lose loses some of the packets that reach a node.
func (h *harm) lose(ctx context.Context, node int) error {
	if err := h.cluster.net.Slow(node, network.Link{Loss: 1 + h.rand.IntN(20)}); err != nil {
		return err
	}
	h.hold(ctx, 5*time.Second)
	return h.cluster.net.Heal()
}

// wipe takes a node's data: it joins as a new server. Only when it is a voter again may another one fail.
func (h *harm) wipe(ctx context.Context, node int) error {
	return h.replace(ctx, node, func(data string) error { return os.RemoveAll(data) })
}

// oldData brings back the data directory that a node had a while ago.
func (h *harm) oldData(ctx context.Context, node int) error {
	data := h.cluster.nodes[node].data
	old := data + ".old"
	if err := h.cluster.kill(node); err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(old), os.CopyFS(old, os.DirFS(data)), h.cluster.start(node)); err != nil {
		return err
	}
	h.hold(ctx, 5*time.Second)
	return h.replace(ctx, node, func(data string) error { return errors.Join(os.RemoveAll(data), os.Rename(old, data)) })
}

// replace kills a node, does something to its data, starts it and waits until the cluster is whole.
func (h *harm) replace(ctx context.Context, node int, change func(data string) error) error {
	if _, err := h.cluster.whole(ctx, catchUpWithin); err != nil { // else others may be behind
		h.notWhole(ctx, "before "+h.cluster.nodes[node].id+" lost data", err)
		return nil
	}
	if err := h.cluster.kill(node); err != nil {
		return err
	}
	if err := change(h.cluster.nodes[node].data); err != nil {
		return fmt.Errorf("change the data of %s: %w", h.cluster.nodes[node].id, err)
	}
	h.hold(ctx, time.Second)
	if err := h.cluster.start(node); err != nil {
		return err
	}
	_, err := h.cluster.whole(context.WithoutCancel(ctx), catchUpWithin)
	h.notWhole(ctx, "after "+h.cluster.nodes[node].id+" lost data", err)
	return nil
}

// notWhole notes that a cluster without a fault did not come together, also when the time for harm is over meanwhile; but not
// when nobody waited for it so long, or the run was interrupted.
func (h *harm) notWhole(ctx context.Context, when string, err error) {
	if err != nil && err != ctx.Err() && ctx.Err() != context.Canceled {
		h.history.Violation("%s: %v", when, err)
	}
}
