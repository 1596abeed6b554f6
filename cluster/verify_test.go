package cluster

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// stallingNetwork holds back the responses on outbound connections while stalled is set, and drops
// writes once cut is set.
type stallingNetwork struct {
	Network
	stalled atomic.Pointer[chan struct{}] // closed to release the responses
	waiting atomic.Int32                  // connections with a response being held
	cut     atomic.Bool
}

type stallingConn struct {
	net.Conn
	n *stallingNetwork
}

func (n *stallingNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return &stallingConn{c, n}, nil
}

func (c *stallingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if until := c.n.stalled.Load(); until != nil && err == nil {
		c.n.waiting.Add(1)
		<-*until
		c.n.waiting.Add(-1)
	}
	return n, err
}

func (c *stallingConn) Write(b []byte) (int, error) {
	if c.n.cut.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// VerifyLeader must not count a response that a follower sent before the call, because the leader
// may have been deposed since.
func TestRule10OldResponsesDoNotVerifyLeader(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		var nodes []*testNode
		networks := map[*testNode]*stallingNetwork{}
		for _, c := range configs {
			network := &stallingNetwork{Network: c.Network}
			c.Network, c.Timing = network, Timing{Heartbeat: time.Second}
			n := start(t, c)
			nodes, networks[n] = append(nodes, n), network
		}
		leader := leaderOf(t, nodes)
		must(t, leader.VerifyLeader(t.Context()))
		network, resume := networks[leader], make(chan struct{})
		network.stalled.Store(&resume)
		eventually(t, "responses from both followers", func() bool { return network.waiting.Load() >= 2 })
		network.cut.Store(true)
		verified := make(chan error, 1)
		go func() { verified <- leader.VerifyLeader(context.Background()) }()
		<-time.After(50 * time.Millisecond) // let Raft's main goroutine pick up the request
		close(resume)
		if err := <-verified; !errors.Is(err, ErrNotWritten) {
			t.Errorf("partitioned leader: got %v, want ErrNotWritten", err)
		}
	})
}

// Raft never resolves the futures that are outstanding at its shutdown.
func TestRule06CloseResolvesAllRaftCalls(t *testing.T) {
	nodes := startThree(t, threeConfigs(t))
	for range 3 {
		leader := leaderOf(t, nodes)
		var asking sync.WaitGroup
		for range 100 {
			asking.Go(func() {
				for !errors.Is(leader.VerifyLeader(context.Background()), ErrClosed) {
				}
			})
		}
		leader.stop(t)
		asking.Wait()
		if left := leader.calls.Load(); left != 0 {
			t.Errorf("%d Raft calls are still outstanding after Close", left)
		}
		i := slices.Index(nodes, leader)
		nodes[i] = start(t, leader.config)
	}
}
