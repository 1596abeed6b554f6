package resume

import (
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// snapshotWaitTest is a cluster whose new leader needs a follower that is installing a snapshot.
type snapshotWaitTest struct {
	*nodetest.Cluster
	leader, next, behind *nodetest.Node

	blocked  atomic.Bool         // the follower's disk does not write the snapshot
	conns    []*amqptest.Conn    // to the new leader and to the follower
	channels []*amqptest.Channel // one for each connection, with an exclusive queue
	queues   []string
	log      nodetest.Log
}

func whileSnapshotIsInstalled(t *testing.T, test func(*testing.T, *snapshotWaitTest)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &snapshotWaitTest{}
		s.Cluster = nodetest.Start(t, 3, s.log.Capture, func(c *server.Config) {
			c.Cluster.SegmentBytes, c.Cluster.SnapshotBytes, c.Cluster.SnapshotRate = 64<<10, 128<<10, 1<<20
			c.Cluster.DiskTimeout = time.Hour
		})
		s.AwaitFeatureLevel()
		connect := func(n *nodetest.Node) *amqptest.Channel {
			conn := amqptest.On(t, s.Dial(n.AMQPAddr()))
			conn.Open(amqptest.Options{})
			ch := conn.Channel(1)
			s.conns, s.channels = append(s.conns, conn), append(s.channels, ch)
			s.queues = append(s.queues, ch.Declare(&amqp091.QueueDeclare{Exclusive: true}).Queue)
			return ch
		}
		leader, followers := s.Roles()
		s.leader, s.next, s.behind = leader, followers[0], followers[1]
		s.behind.Stop()
		ch := connect(followers[0])
		ch.Declare(amqptest.Quorum("q"))
		ch.Put("", "unroutable", strings.Repeat("x", 1<<20)) // makes the log larger than the snapshot
		<-time.After(time.Second)
		for range 30 {
			ch.Put("", "q", strings.Repeat("x", 100<<10))
			time.Sleep(100 * time.Millisecond)
		}
		files := &s.behind.Config.Cluster.Files
		*files = vfs.Hook(*files, func(op vfs.Op, name string, size int, call func(int) error) error {
			for op == vfs.OpSync && path.Ext(path.Dir(name)) == ".tmp" && s.blocked.Load() {
				time.Sleep(100 * time.Millisecond)
			}
			return call(size)
		})
		s.blocked.Store(true)
		defer s.blocked.Store(false)
		s.behind.Restart()
		s.Await("the transfer", func() bool { return s.log.Count("sending a snapshot") > 0 })
		connect(s.behind)
		test(t, s)
	})
}

func whileLeaderAwaitsSnapshot(t *testing.T, test func(*testing.T, *snapshotWaitTest)) {
	whileSnapshotIsInstalled(t, func(t *testing.T, s *snapshotWaitTest) {
		s.leader.Kill()
		s.Await("the new leader to wait", func() bool {
			return s.log.Count("waiting for a follower's snapshot", "follower="+s.behind.ID) > 0
		})
		time.Sleep(25 * time.Second)
		if s.next.Serving() {
			t.Fatal("the leader serves without the follower")
		}
		test(t, s)
	})
}

func TestConnectionsWaitForTheSnapshotThatTheLeaderNeeds(t *testing.T) {
	whileLeaderAwaitsSnapshot(t, func(t *testing.T, s *snapshotWaitTest) {
		s.blocked.Store(false)
		for i, ch := range s.channels {
			ch.ExpectDepth(s.queues[i], 0)
			ch.ExpectDepth("q", 30)
		}
	})
}

func TestCloseReasonNamesTheAwaitedSnapshot(t *testing.T) {
	whileLeaderAwaitsSnapshot(t, func(t *testing.T, s *snapshotWaitTest) {
		reason := "the leader is waiting for node " + s.behind.ID + " to install a snapshot"
		for _, conn := range s.conns {
			conn.ExpectClose(amqp091.ConnectionForced, 0, reason+"; connect again later")
		}
		s.Await("both nodes to log the reason", func() bool { return s.log.Count("closed AMQP connections", reason) == 2 })
	})
}

func TestNodeThatIsCutOffStopsWaitingForTheSnapshot(t *testing.T) {
	whileLeaderAwaitsSnapshot(t, func(t *testing.T, s *snapshotWaitTest) {
		defer s.Partition(s.behind)()
		time.Sleep(11 * time.Second)
		if n := s.log.Count("closed AMQP connections", "no contact with a leader"); n != 2 {
			t.Errorf("%d nodes have closed their connections, want 2", n)
		}
	})
}

// A restarted node has receipts only from its snapshot on, which the lagging node has not reached.
func TestLaggingNodeResumesOnALeaderThatHasRestarted(t *testing.T) {
	whileSnapshotIsInstalled(t, func(t *testing.T, s *snapshotWaitTest) {
		s.next.Stop()
		s.next.Restart()
		ch := s.channels[1]
		ch.Put("", "q", "answered")
		time.Sleep(time.Second)
		s.Partition(s.leader)
		ch.Put("", "q", "unanswered")
		time.Sleep(5 * time.Second)
		s.blocked.Store(false)
		s.Await("a new leader", s.next.Serving)
		time.Sleep(time.Second)
		s.conns[1].Channel(2).ExpectDepth("q", 32)
	})
}
