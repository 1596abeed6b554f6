package server_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/clustertest"
)

// lateRefusals wraps a real Raft node. When Raft refuses an entry, the broker learns of it a second
// late, as if the reporting goroutine had been descheduled.
type lateRefusals struct {
	*cluster.Node
	proposed, refused atomic.Int64
}

func (n *lateRefusals) Propose(entry []byte, done func(error)) { n.ProposeTracked(entry, nil, done) }

func (n *lateRefusals) ProposeTracked(entry []byte, accepted func(), done func(error)) {
	n.proposed.Add(1)
	n.Node.ProposeTracked(entry, accepted, func(err error) {
		if errors.Is(err, cluster.ErrNotWritten) {
			n.refused.Add(1)
			time.Sleep(time.Second)
		}
		done(err)
	})
}

// fullEntryBytes is both the size limit of a log entry and the size of each message body, so that
// one publish fills an entry.
const fullEntryBytes = 1000

// overlapCluster is a three-node cluster and a client whose every publish fills a log entry, so
// that several entries can be in flight at once.
type overlapCluster struct {
	t        *testing.T
	network  *clustertest.Network
	leader   *lateRefusals
	conn     *client.Connection
	channel  *client.Channel
	confirms []*client.Confirm
}

// startOverlapCluster starts the cluster. Unless tracked is set, the Raft node's ProposeTracked
// method is hidden from the brokers, which see only the methods of broker.Node.
func startOverlapCluster(t *testing.T, tracked bool) *overlapCluster {
	nodes := map[string]*lateRefusals{}
	network := nodetest.Start(t, 3, func(config *server.Config) {
		node := &lateRefusals{}
		nodes[config.NativeAddr] = node
		config.Broker.EntryBytes = fullEntryBytes
		config.WrapNode = func(inner broker.Node, _ *broker.Broker) broker.Node {
			node.Node = inner.(*cluster.Node)
			if tracked {
				return node
			}
			return struct{ broker.Node }{node}
		}
	}).Net
	network.Delay(10 * time.Millisecond)
	c := &overlapCluster{t: t, network: network}
	var err error
	c.conn, err = client.Dial(t.Context(), []string{"n1:5670"}, client.WithDialer(c.network.Machine("client").Dial))
	c.check(err)
	t.Cleanup(func() { _ = c.conn.Close(t.Context()) })
	c.channel, err = c.conn.Channel(t.Context())
	c.check(err)
	_, err = c.channel.DeclareQueue(t.Context(), client.Queue{Name: "q", Durable: true})
	c.check(err)
	time.Sleep(2 * time.Second) // let both followers catch up
	c.leader = nodes[c.conn.Leader()]
	return c
}

func (c *overlapCluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// publish sends numbered messages and returns when they have reached the leader, before any
// follower can have answered.
func (c *overlapCluster) publish(count int) {
	for range count {
		m := client.Message{MessageID: fmt.Sprint(len(c.confirms) + 1), Body: make([]byte, fullEntryBytes)}
		confirm, err := c.channel.PublishAsync(c.t.Context(), "", "q", m)
		c.check(err)
		c.confirms = append(c.confirms, confirm)
	}
	time.Sleep(15 * time.Millisecond)
}

// expectQueue waits for all confirms and compares the ids of the queued messages.
func (c *overlapCluster) expectQueue(want ...string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	for _, confirm := range c.confirms {
		_, err := confirm.Wait(ctx)
		c.check(err)
	}
	var got []string
	c.check(c.conn.Peek(ctx, "q", client.Peek{}, func(m *client.Peeked) error {
		got = append(got, m.MessageID)
		return nil
	}))
	if !slices.Equal(got, want) {
		c.t.Errorf("the queue holds %v, want %v", got, want)
	}
}

// Raft refuses entries during a leadership transfer and accepts them again, in the same term, when
// the transfer fails. The client resends the refused publish, which must not end up behind later
// publishes in the queue.
func TestPublishOrderHoldsWhenRaftRefusesAnEntry(t *testing.T) {
	for _, tracked := range []bool{true, false} {
		t.Run(fmt.Sprint("tracked=", tracked), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startOverlapCluster(t, tracked)
				term, self := c.leader.Leadership().Term, c.leader.Self().NodeID
				followers := slices.DeleteFunc([]string{"n1", "n2", "n3"}, func(id string) bool { return id == self })

				ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
				defer cancel()
				if c.leader.TransferLeadership(ctx) == nil {
					t.Fatal("the transfer ended before its request could arrive")
				}
				c.network.Isolate(self, followers...) // too briefly for the leader's lease to expire
				c.publish(1)
				for _, follower := range followers {
					c.network.Break(self, follower) // makes the leadership transfer fail
				}
				c.network.Heal()
				c.publish(2)

				c.expectQueue("1", "2", "3")
				if refused, now := c.leader.refused.Load(), c.leader.Leadership().Term; refused != 1 || now != term {
					t.Errorf("%d entries were refused and the term is %d, want 1 and %d", refused, now, term)
				}
			})
		})
	}
}

func TestAFullEntryIsProposedBeforeThePreviousOneCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOverlapCluster(t, true)
		before := c.leader.proposed.Load()
		c.publish(3)
		if got := c.leader.proposed.Load() - before; got != 2 {
			t.Errorf("%d entries are in flight, want 2", got)
		}
		c.expectQueue("1", "2", "3")
	})
}
