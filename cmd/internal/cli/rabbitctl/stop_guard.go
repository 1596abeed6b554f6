package rabbitctl

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/adminsocket"
	"github.com/warrenmq/warren/cmd/internal/host/stopguard"
	"github.com/warrenmq/warren/protocol/native"
)

// stopDelay is the time that another node needs to drain and stop after its guard has passed.
const stopDelay = 5 * time.Second

// awaitQuorumPlusOne waits until the majority no longer needs this node. Fewer than three voters never
// have one to spare, so it does not wait for them.
func (c *call) awaitQuorumPlusOne() error {
	return c.retry(func() error {
		switch state := c.node.State; {
		case c.node.Stopped:
			return failure{exitUsage, c.notReady().Error()}
		case !c.node.Clustered:
			return c.checkQuorum()
		case state == nil:
			return c.notReady()
		case state.Voters < 3:
			return c.passed("Node {node} has fewer than two other voters, so waiting cannot keep a majority")
		}
		return c.guardStop()
	})
}

// guardStop runs the guard of warren cluster prepare-stop.
func (c *call) guardStop() error {
	var last native.ClusterStatus
	status := func(ctx context.Context) (s native.ClusterStatus, err error) {
		if err = c.api.Get(ctx, adminsocket.ClusterPath, &s); err == nil {
			last = s
		}
		return s, err
	}
	if _, err := status(c.ctx); err != nil {
		return err
	}
	defer c.announceStop(last)()
	reason := "the other nodes may be stopping"
	deadline, _ := c.ctx.Deadline()
	err := stopguard.Guard{Status: status, Delay: min(stopDelay, time.Until(deadline)/2), MaxWait: time.Until(deadline),
		IsStopping: func(ctx context.Context, m native.MemberStatus) bool {
			return stopguard.Probe(ctx, stopguard.Address(m, stopguard.DefaultPort))
		},
		Report: func(next string) {
			if c.ctx.Err() == nil {
				reason = next
				fmt.Fprintln(c.Err, "Waiting:", clean(reason))
			}
		},
	}.Wait(c.ctx)
	switch {
	case c.ctx.Err() != nil:
		return failure{exitTimeout, "the operation timed out: " + reason}
	case err != nil:
		return failure{exitUnavailable, err.Error()}
	case last.Leader == "":
		return failure{exitUnavailable, "the cluster has no leader, so there is no majority to keep"}
	}
	return c.passed("Node {node} can stop")
}

// announceStop tells the guards of the other nodes about this one until stop is called.
func (c *call) announceStop(status native.ClusterStatus) (stop func()) {
	for _, m := range status.Members {
		if m.ID != status.NodeID {
			continue
		}
		listener, err := net.Listen("tcp", stopguard.Address(m, stopguard.DefaultPort))
		if err == nil {
			return stopguard.Announce(listener)
		}
		fmt.Fprintln(c.Err, "Warning: other nodes cannot see that this one is about to stop:", err)
	}
	return func() {}
}
