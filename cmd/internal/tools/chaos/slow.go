package chaos

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/closes"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/conditions"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/network"
)

// slowness describes a node that works, but slowly.
type slowness struct {
	fsync     time.Duration // added to each fsync
	roundTrip time.Duration // added between it and the other nodes
	loss      int           // percentage of its incoming packets
}

// slowFaults returns the faults that slow one node, or all, for long enough that a leader can react.
func (inj *injector) slowFaults() (faults []fault) {
	add := func(name string, supported bool, pick func() slowness) {
		if supported {
			faults = append(faults, fault{name: name, weight: 1,
				inject: func(ctx context.Context, node int) error { return inj.slowDown(ctx, node, pick()) }})
		}
	}
	add("fsync latency", true, func() slowness {
		return slowness{fsync: inj.randomDuration(50*time.Millisecond, 250*time.Millisecond)}
	})
	add("link latency", inj.cluster.net.CanDelay(), func() slowness {
		return slowness{roundTrip: inj.randomDuration(150*time.Millisecond, 550*time.Millisecond)}
	})
	add("lossy links", inj.cluster.net.CanLose(), func() slowness { return slowness{loss: 3 + inj.rand.IntN(8)} })
	return faults
}

func (inj *injector) slowDown(ctx context.Context, node int, s slowness) error {
	nodes := []int{node}
	if inj.rand.IntN(3) == 0 {
		nodes = inj.rand.Perm(clusterSize)
	}
	inj.logf("  on %d of the nodes: fsyncs +%v, round trips +%v, loss %d%%", len(nodes),
		s.fsync.Round(time.Millisecond), s.roundTrip.Round(time.Millisecond), s.loss)
	err := inj.cluster.slow(s, nodes...)
	if err == nil {
		poll.Sleep(ctx, inj.randomDuration(12*time.Second, 20*time.Second))
	}
	return errors.Join(err, inj.cluster.endSlowness())
}

// slow applies s to one node or to all, until endSlowness.
func (c *cluster) slow(s slowness, nodes ...int) (err error) {
	link := network.Impairment{Delay: s.roundTrip, Loss: s.loss}
	if len(nodes) > 1 { // both ends delay what they send
		link.Delay /= 2
	}
	for _, i := range nodes {
		if s.fsync == 0 {
			err = errors.Join(err, c.net.Slow(i, link))
			continue
		}
		c.faults.begin(i, closes.Stalled)
		err = errors.Join(err, c.nodes[i].setConditions(conditions.Conditions{SlowSync: s.fsync}))
	}
	return err
}

func (c *cluster) endSlowness() error {
	err := c.net.Heal()
	for i, m := range c.nodes {
		err = errors.Join(err, m.setConditions(conditions.Conditions{}))
		c.faults.end(i, closes.Stalled)
	}
	return err
}
