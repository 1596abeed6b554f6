package server_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// fillAll makes every node take two snapshots, and then fills its disk.
func (s *smallDisks) fillAll() {
	s.t.Helper()
	for _, n := range s.Nodes {
		if err := errors.Join(n.Node().Snapshot(), n.Node().Snapshot()); err != nil {
			s.t.Fatal(err)
		}
	}
	for _, n := range s.Nodes {
		s.leave(n, 0)
	}
}

// startFullDisks returns three full nodes with 16 messages and short log segments.
func startFullDisks(t *testing.T) *smallDisks {
	s := startSmallDisks(t, 3, func(c *server.Config) { c.Cluster.SegmentBytes = 64 << 10 })
	s.connect(s.Leader())
	s.publish(16)
	s.fillAll()
	s.Await("blocked publishers", s.Leader().Broker().Blocked)
	return s
}

func TestConsumersSurviveALeaderChangeWithLittleReserve(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startFullDisks(t)
		succeed(t, s.Stop())
		for _, n := range s.Nodes { // leave a quarter of the reserve
			succeed(t, os.Truncate(filepath.Join(diskOf(n).Dir(), "reserve"), tinyFree/16))
			s.leave(n, 0)
			n.Restart()
		}
		leader, followers := s.Roles()
		s.AwaitConvergence()
		s.fillAll()
		heal := s.Partition(followers[0]) // it misses a few small entries
		s.connect(followers[1])
		<-time.After(200 * time.Millisecond)
		s.publisher.Queue("other")
		leader.Kill()
		heal()
		s.drain(followers[1], 16)
	})
}

// No snapshot fits on a full disk, so the log must cover a short absence.
func TestFullNodesKeepSomeLogForEachOther(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startFullDisks(t)
		leader, followers := s.Roles()
		churn := func(queues int) {
			for range queues {
				s.publisher.Call(&amqp091.QueueDelete{Queue: s.publisher.Queue(strings.Repeat("x", 250))})
			}
		}
		churn(400) // uses up the preallocated segments
		heal := s.Partition(followers[0])
		churn(12)
		s.fillAll()
		leader.Kill()
		heal()
		s.drain(followers[1], 16)
	})
}
