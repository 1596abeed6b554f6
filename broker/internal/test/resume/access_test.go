package resume

import (
	"crypto/sha256"
	"encoding/base64"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// administer runs a change on the current leader.
func (c *testCluster) administer(change func(s *broker.Session) error) {
	c.t.Helper()
	s := c.operate()
	defer s.Close()
	c.check(change(s))
}

func (c *testCluster) permitAlice(write string) {
	c.t.Helper()
	c.administer(func(s *broker.Session) error {
		_, err := s.PutPermission(c.t.Context(), fsm.PermissionInfo{Vhost: "/", User: "alice", Configure: ".*", Write: write, Read: ".*"})
		return err
	})
}

// addAlice creates the user alice with all permissions.
func (c *testCluster) addAlice() {
	c.t.Helper()
	const salt = "salt"
	sum := sha256.Sum256([]byte(salt + "secret"))
	c.administer(func(s *broker.Session) error {
		_, err := s.PutUser(c.t.Context(), broker.UserChange{Name: "alice", Algorithm: "rabbit_password_hashing_sha256",
			Hash: base64.StdEncoding.EncodeToString(append([]byte(salt), sum[:]...))})
		return err
	})
	c.permitAlice(".*")
}

func (c *testCluster) connectAlice() *amqptest.Channel {
	c.t.Helper()
	conn := c.dialHolder()
	conn.Open(amqptest.Options{Response: "\x00alice\x00secret"})
	return conn.Channel(1)
}

// stallingFS is a file system whose writes wait while the node's name is in stalled.
type stallingFS struct {
	vfs.FS
	node    string
	stalled *atomic.Value
}

func (s stallingFS) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := s.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return stallingFile{f, s}, nil
}

type stallingFile struct {
	vfs.File
	fs stallingFS
}

func (f stallingFile) WriteAt(b []byte, offset int64) (int, error) {
	for f.fs.stalled.Load() == f.fs.node {
		<-time.After(10 * time.Millisecond)
	}
	return f.File.WriteAt(b, offset)
}

// The holder's replica has neither the user nor the exchange, and later still has the exchange.
func TestLaggingHolderFollowsTheLeader(t *testing.T) {
	var stalled atomic.Value
	onCluster(t, func(t *testing.T, c *testCluster) {
		stalled.Store(c.host(third))
		defer stalled.Store("")
		replica := c.Server(c.nodes[third]).Machine()
		before, _ := replica.Hash()
		c.addAlice()
		ch, other := c.connectAlice(), c.connectTo(oldLeader)
		ch.Bind(ch.Queue("q"), ch.Exchange("x", "fanout"), "", nil)
		ch.Confirm()
		ch.PutMandatory("x", "", "m")
		ch.Settled(1, 1)
		expectContents(ch, "q", "m")
		other.Call(&amqp091.ExchangeDelete{Exchange: "x"})
		ch.Put("x", "", "m")
		ch.ExpectClose(amqp091.NotFound, amqp091.BasicPublishID, "no exchange 'x' in vhost '/'")
		if after, _ := replica.Hash(); after != before {
			t.Errorf("the holder's node applied entries %d to %d, so it did not lag", before, after)
		}
	}, func(config *server.Config) {
		config.Cluster.Files = stallingFS{config.Cluster.Files, config.Cluster.NodeID, &stalled}
	})
}

func TestUserWithoutAccessCannotResume(t *testing.T) {
	t.Parallel()
	for name, revoke := range map[string]func(t *testing.T, s *broker.Session) error{
		"user deleted":       func(t *testing.T, s *broker.Session) error { return s.DeleteUser(t.Context(), "alice") },
		"permission deleted": func(t *testing.T, s *broker.Session) error { return s.DeletePermission(t.Context(), "/", "alice") },
	} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				c.addAlice()
				ch := c.connectAlice()
				ch.Fill(ch.Queue("q"), "before")
				c.interrupt(interruptions[0], func() {
					c.administer(func(s *broker.Session) error { return revoke(t, s) })
					ch.Put("", "q", "after")
				})
				ch.Conn.ExpectClose(amqp091.ConnectionForced, 0, "")
				expectContents(c.connect(), "q", "before")
				c.awaitSessions(1)
			})
		})
	}
}

// The holder's cached permission is stale, as the old leader's invalidation never arrives.
func TestPermissionRevokedDuringFailoverApplies(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		c.addAlice()
		ch := c.connectAlice()
		ch.Fill(ch.Queue("q"), "before")
		c.interrupt(interruptions[0], func() {
			c.permitAlice("^$")
			ch.Put("", "q", "after")
		})
		ch.ExpectClose(amqp091.AccessRefused, amqp091.BasicPublishID, "")
		ch.Reopen()
		expectContents(ch, "q", "before")
	})
}

func TestPublishesAfterRefusalAreDropped(t *testing.T) {
	onEachInterruption(t, func(t *testing.T, c *testCluster, i interruption) {
		c.addAlice()
		c.administer(func(s *broker.Session) error {
			_, err := s.PutTopicPermission(t.Context(),
				fsm.TopicPermissionInfo{Vhost: "/", User: "alice", Exchange: "amq.topic", Write: "^allowed$", Read: ".*"})
			return err
		})
		ch := c.connectAlice()
		ch.Bind(ch.Queue("q"), "amq.topic", "#", nil)
		ch.Confirm()
		ch.Put("amq.topic", "allowed", "1")
		ch.Settled(1, 1)
		c.interrupt(i, func() {
			ch.Put("amq.topic", "allowed", "2")
			ch.Put("amq.topic", "forbidden", "3")
			ch.Put("amq.topic", "allowed", "4")
		})
		ch.Settled(2, 2)
		if confirms := ch.ExpectClose(amqp091.AccessRefused, amqp091.BasicPublishID, ""); len(confirms) > 0 {
			t.Errorf("got %s for a publish that was dropped", amqptest.Describe(confirms[0].Method))
		}
		ch.Reopen()
		expectContents(ch, "q", "1", "2")
	})
}
