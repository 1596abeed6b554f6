package server_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	backlogBytes = 8 << 20
	sentSnapshot = "sending a snapshot"
)

// startBacklog starts a cluster with backlogBytes in "q". The queue "short" keeps one message.
func startBacklog(t *testing.T) (s *smallDisks, leader, follower *nodetest.Node) {
	s = startSmallDisks(t, 3, func(c *server.Config) { c.Cluster.SegmentBytes = 512 << 10 })
	leader, followers := s.Roles()
	s.connect(leader)
	s.publisher.Declare(&amqp091.QueueDeclare{Queue: "short", Durable: true,
		Arguments: amqptest.Table(t, amqp091.Map{"x-max-length": int32(1)})})
	s.publish(backlogBytes / tinyBody)
	s.AwaitConvergence()
	return s, leader, followers[0]
}

// growLog adds bytes to the log, but not to the backlog.
func (s *smallDisks) growLog(bytes int) {
	for range bytes / tinyBody {
		s.publisher.Put("", "short", strings.Repeat("x", tinyBody))
		s.published++
		s.publisher.Settled(s.published, s.published)
		<-time.After(20 * time.Millisecond)
	}
}

func (s *smallDisks) awaitShortLogs(nodes ...*nodetest.Node) {
	s.t.Helper()
	for _, n := range nodes {
		s.Await("a short log on "+n.ID, func() bool { return n.Node().Stats().LogBytes < backlogBytes/2 })
	}
}

func TestReturningNodeReceivesOnlyWhatItMissed(t *testing.T) {
	for name, change := range map[string]func(*nodetest.Node) error{
		"same leader":      func(*nodetest.Node) error { return nil },
		"new leader":       func(n *nodetest.Node) error { return n.Broker().HandOver(context.Background()) },
		"restarted leader": func(n *nodetest.Node) error { n.Restart(); return nil },
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				s, leader, away := startBacklog(t)
				away.Stop()
				s.growLog(backlogBytes * 3 / 4)
				succeed(t, change(leader))
				succeed(t, s.Leader().Node().Snapshot())
				away.Restart()
				s.awaitRecovery(away)
				if s.log.Count(sentSnapshot) > 0 {
					t.Error("the node received a snapshot")
				}
				s.awaitShortLogs(s.Nodes...)
			})
		})
	}
}

func TestLogForReturningNodeYieldsToDiskSpace(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s, leader, away := startBacklog(t)
		away.Stop()
		s.growLog(backlogBytes * 3 / 4)
		s.leave(leader, 2*tinyFree)
		s.awaitShortLogs(leader)
		s.expectNeverBlocked()
	})
}

func TestReturningNodeNeedsNoSpaceForMessagesThatItHas(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s, leader, away := startBacklog(t)
		away.Stop()
		s.growLog(2 * backlogBytes)
		s.awaitShortLogs(leader)
		s.leave(away, backlogBytes*7/8)
		away.Restart()
		s.awaitRecovery(away)
		if n := s.log.Count(sentSnapshot); n != 1 {
			t.Errorf("the leader sent %d snapshots, want 1", n)
		}
	})
}

func TestReturningNodeFreesItsOldMessagesWhileIdle(t *testing.T) {
	for name, restarts := range map[string]bool{"running": false, "restarted": true} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				s, leader, away := startBacklog(t)
				away.Stop()
				s.drain(leader, backlogBytes/tinyBody)
				s.growLog(backlogBytes / 2)
				s.publish(backlogBytes / tinyBody)
				succeed(t, leader.Node().Snapshot())
				away.Restart()
				s.awaitRecovery(away)
				if restarts {
					away.Restart()
				}
				s.Await("the space to be freed", func() bool {
					<-time.After(time.Second) // measuring is slow
					return diskSize-free(t, diskOf(away)) < backlogBytes*3/2
				})
			})
		})
	}
}

func TestProblemWarnsOfNoSpaceForReturning(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const problem = "a-node-might-not-catch-up"
		s, _, follower := startBacklog(t)
		s.awaitProblem(problem, false)
		s.leave(follower, backlogBytes*3/4)
		s.awaitProblem(problem, true)
	})
}

func TestLogRetentionYieldsOnlyToDiskSpace(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startSmallDisks(t, 1, func(c *server.Config) { c.Cluster.TrailingBytes = backlogBytes })
		n := s.Leader()
		s.connect(n)
		s.growLog(2 * backlogBytes)
		n.Restart()
		succeed(t, s.Leader().Node().Snapshot())
		if got := n.Node().Stats().LogBytes; got < backlogBytes || got > backlogBytes*5/4 {
			t.Errorf("the log has %d bytes, want about %d", got, backlogBytes)
		}
		s.leave(n, 2*tinyFree)
		s.awaitShortLogs(n)
		s.expectNeverBlocked()
	})
}

// Raft keeps a snapshot open, and with it the later log, while it tries to reach a follower.
func TestLogStaysShortWhileNodeIsNotReturning(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startSmallDisks(t, 3)
		leader, followers := s.Roles()
		s.connect(leader)
		followers[0].Stop()
		s.growLog(backlogBytes / 2)
		<-time.After(35 * time.Second) // the leader gives up its append
		s.growLog(backlogBytes)
		if got := leader.Node().Stats().LogBytes; got > backlogBytes/2 {
			t.Errorf("the log has %d bytes", got)
		}
		followers[0].Restart()
		s.awaitRecovery(followers[0])
	})
}
