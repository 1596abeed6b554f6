package rabbitctl

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/adminsocket"
	"github.com/warrenmq/warren/cmd/internal/host/stopguard"
	"github.com/warrenmq/warren/protocol/native"
)

// stopDelay lets the guards of nodes that are stopped together see each other.
const stopDelay = 5 * time.Second

// awaitQuorumPlusOne waits until the majority no longer needs this node. Fewer than three members never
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
		case max(state.Members, state.Voters) < 3:
			return c.passed("Node {node} has fewer than two other voters, so waiting cannot keep a majority")
		}
		return c.guardStop()
	})
}

// guardStop runs the guard of warren cluster prepare-stop.
func (c *call) guardStop() error {
	reason := "the other nodes may be stopping"
	deadline, _ := c.ctx.Deadline()
	err := stopguard.Guard{Port: stopguard.DefaultPort, Delay: min(stopDelay, time.Until(deadline)/2), MaxWait: time.Until(deadline),
		Status: func(ctx context.Context) (s native.ClusterStatus, err error) {
			err = c.api.Get(ctx, adminsocket.ClusterPath, &s)
			return s, err
		},
		Announce: func(ctx context.Context, state string) error {
			return c.api.Do(ctx, http.MethodPut, stopguard.AnnouncePath(state), nil, nil)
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
	}
	return c.passed("Node {node} can stop")
}
