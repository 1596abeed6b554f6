package stream_test

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/test/streamtest"
	"github.com/warrenmq/warren/broker/server"
	raft "github.com/warrenmq/warren/cluster"
)

// linkDelay holds back what a leader sends to the sessions of one node, while its log still arrives
// there. A node that wakes from a freeze can read its sockets in that order.
type linkDelay struct{ address atomic.Pointer[string] }

func (d *linkDelay) configure(s *server.Config) {
	s.Cluster.Network = delayedNetwork{s.Cluster.Network, d}
}

func (d *linkDelay) begin(a *client) (end func()) {
	d.address.Store(&a.node.Config.Cluster.RaftAddr)
	return func() { d.address.Store(nil) }
}

type delayedNetwork struct {
	raft.Network
	delay *linkDelay
}

func (n delayedNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return &delayedConn{Conn: c, delay: n.delay, address: address}, nil
}

type delayedConn struct {
	net.Conn
	delay   *linkDelay
	address string
	kind    atomic.Uint32 // from the greeting
}

func (c *delayedConn) Write(b []byte) (int, error) {
	const kindAt = 5
	if len(b) > kindAt {
		c.kind.CompareAndSwap(0, uint32(b[kindAt]))
	}
	for to := c.delay.address.Load(); c.kind.Load() == link.StreamKind && to != nil && *to == c.address; to = c.delay.address.Load() {
		pass(10 * time.Millisecond)
	}
	return c.Conn.Write(b)
}

func TestReaderGetsNothingThatFollowsTheEndOfItsAccess(t *testing.T) {
	deleteUser := func(c *cluster, _ *client) { c.api().Must("DELETE", "/api/users/u", "") }
	for name, event := range map[string]struct {
		end  func(*cluster, *client)
		want string
	}{
		"permission": {func(c *cluster, _ *client) { c.api().Permit("%2F", "u", "", "", "") }, "dropped s 6"},
		"user":       {deleteUser, io.EOF.Error()},
		"new leader": {func(c *cluster, u *client) {
			c.changeLeaderWithout(u)()
			deleteUser(c, u)
		}, io.EOF.Error()},
		"operator": {func(c *cluster, _ *client) {
			rows, err := c.Leader().Broker().Connections()
			c.ok(err)
			c.ok(c.Leader().Broker().CloseSession(rows[0].Name, "for a test"))
		}, io.EOF.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			var delay linkDelay
			run(t, func(c *cluster, a *client) {
				c.ok(a.Close())
				c.api().PutUser("u", "")
				c.api().Permit("%2F", "u", "", "", "^s$")
				c.write("s", "before")
				u := c.connectAs(a.node, "u")
				c.ok(u.Subscribe(0, "s", first, 9))
				u.expect("chunk 0 at 0 [before]")
				end := delay.begin(u)
				defer end()
				event.end(c, u)
				c.write("s", "after")
				c.AwaitConvergence()
				u.expect()
				end()
				pass(time.Second)
				u.expect(event.want)
			}, delay.configure)
		})
	}
}

func TestReplacedMemberReadsNothing(t *testing.T) {
	var delay linkDelay
	run(t, func(c *cluster, a *client) {
		c.write("s", "a")
		c.ok(a.Subscribe(0, "s", first, 0, "single-active-consumer", "true", "name", "g"))
		a.AnswerUpdate(a.awaitUpdate(true), first)
		b := c.connect(c.Followers()[1])
		b.join("s")
		end := delay.begin(a)
		defer end()
		heal := c.changeLeaderWithout(a)
		b.AnswerUpdate(b.awaitUpdate(true), streamtest.First)
		b.expect("chunk 0 at 0 [a]")
		a.Credit(0, 9)
		a.expect()
		heal()
		c.write("s", "b")
		b.expect("chunk 0 at 1 [b]")
		a.expect()
		end()
		equal(c, a.Err(), io.EOF)
		a.expect(io.EOF.Error())
	}, delay.configure)
}

func TestReadersContinueAfterOtherUsersChange(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.ok(a.Subscribe(0, "s", first, 9))
		c.api().PutUser("other", "")
		c.write("s", "a")
		a.expect("chunk 0 at 0 [a]")
	})
}

// changeLeaderWithout cuts a client's node off, and makes the other follower the leader.
func (c *cluster) changeLeaderWithout(a *client) (heal func()) {
	old := c.Leader()
	heal = c.Partition(a.node)
	c.api().PutUser("ahead", "") // a transfer chooses the follower with the longest log
	c.ok(old.Node().TransferLeadership(context.Background()))
	return heal
}
