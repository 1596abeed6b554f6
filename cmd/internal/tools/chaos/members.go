package chaos

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/conditions"
	"github.com/warrenmq/warren/protocol/native"
)

// remove kills a node, removes it from the cluster and lets it join again with an empty data
// directory.
func (inj *injector) remove(ctx context.Context, node int) error {
	return inj.alterData(ctx, node, func(data string) error {
		err := await(context.WithoutCancel(ctx), catchUpTimeout, "the node to be removed", func(ctx context.Context) error { return inj.cluster.remove(ctx, node) })
		inj.reportUnhealthy(ctx, "while "+inj.cluster.nodes[node].id+" was down", err)
		inj.hold(ctx, 2*time.Second)
		return os.RemoveAll(data)
	})
}

// remove asks the leader to remove a node. It returns nil only once the node is no longer a member.
func (c *cluster) remove(ctx context.Context, node int) error {
	leader := c.leader(ctx)
	if leader < 0 {
		return errors.New("no leader")
	}
	s, err := c.status(ctx, leader)
	id := c.nodes[node].id
	if err != nil || !slices.ContainsFunc(s.Members, func(m native.MemberStatus) bool { return m.ID == id }) {
		return err
	}
	// The leader regards a node that was just killed as live, so the removal needs force.
	if _, err = c.request(ctx, leader, http.MethodDelete, "/v1/cluster/members/"+id+"?force=true"); err != nil {
		return err
	}
	return fmt.Errorf("%s is still a member", id)
}

// rollingRestart restarts each node gracefully, as in an upgrade, and waits for a healthy cluster
// in between.
func (inj *injector) rollingRestart(ctx context.Context, first int) error {
	for i := range inj.cluster.nodes {
		if ctx.Err() != nil {
			break
		}
		if err := inj.restart(ctx, (first+i)%len(inj.cluster.nodes)); err != nil {
			return err
		}
		_, err := inj.cluster.awaitHealthy(ctx, catchUpTimeout)
		inj.reportUnhealthy(ctx, "during a rolling restart", err)
	}
	return nil
}

// transfer makes the leader transfer leadership and continue as a follower.
func (inj *injector) transfer(ctx context.Context, _ int) error {
	leader := inj.cluster.leader(ctx)
	if leader < 0 {
		return nil
	}
	inj.startBurst(ctx)
	if err := inj.cluster.nodes[leader].Signal(conditions.TransferSignal); err != nil {
		return err
	}
	inj.hold(ctx, time.Second)
	return nil
}

// repeatTransfer transfers the leadership several times, each as soon as a leader is known and a pause
// below 0.4 s has passed.
func (inj *injector) repeatTransfer(ctx context.Context, _ int) error {
	for range 4 + inj.rand.IntN(5) {
		leader := -1
		if await(ctx, rejoinTimeout, "a leader", func(ctx context.Context) error {
			if leader = inj.cluster.leader(ctx); leader < 0 {
				return errors.New("no leader")
			}
			return nil
		}) != nil {
			break // the final checks report a cluster that stays without a leader
		}
		if err := inj.cluster.nodes[leader].Signal(conditions.TransferSignal); err != nil {
			return err
		}
		poll.Sleep(ctx, inj.randomDuration(0, 400*time.Millisecond>>inj.rand.IntN(4)))
	}
	return nil
}
