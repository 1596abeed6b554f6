package server_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// purge purges the queue "q" on a connection that has not published, and so is not blocked.
func (s *smallDisks) purge() {
	s.dial(s.Leader()).Channel(1).Call(&amqp091.QueuePurge{Queue: "q"})
}

// purgeForGood purges the queue "q", and waits until its entry in the trash has ended.
func (c testCluster) purgeForGood(ch *amqptest.Channel) {
	c.t.Helper()
	operator, err := c.Leader().Broker().Operate(broker.Client{}, "/")
	succeed(c.t, err)
	defer operator.Close()
	succeed(c.t, operator.SetTrashTime(c.t.Context(), "/", 1))
	ended := func() uint64 { return c.Leader().Machine().TrashTotals().Deleted[fsm.TrashEnded].Entries }
	before := ended()
	ch.Call(&amqp091.QueuePurge{Queue: "q"})
	c.Await("the entry to end", func() bool { return ended() > before })
}

func (s *smallDisks) expectTrash(messages uint64) {
	s.t.Helper()
	<-time.After(5 * time.Second) // the leader checks the bounds every second
	if got := s.Leader().Machine().TrashTotals(); got.Messages != messages {
		s.t.Fatalf("the trash has %+v, want %d messages", got, messages)
	}
}

func TestPurgeEndsADiskAlarm(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startSmallDisks(t, 1)
		n := s.Leader()
		s.connect(n)
		s.publish(backlogBytes / tinyBody)
		s.leave(n, tinyFree*3/4)
		s.Await("the alarm", n.Broker().Blocked)
		s.purge()
		s.Await("the end of the alarm", func() bool { return !n.Broker().Blocked() })
		if got := n.Machine().TrashTotals().Deleted[fsm.TrashForDisk]; got.Messages != backlogBytes/tinyBody ||
			s.log.Count("deleted trash entries early", "cause=disk") != 1 {
			t.Errorf("the early deletion was counted as %+v, or not logged", got)
		}
	})
}

func TestTrashYieldsToTheFullestDisk(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s, _, follower := startBacklog(t)
		s.purge()
		s.publish(2)
		s.purge()
		s.expectTrash(backlogBytes/tinyBody + 2)
		s.leave(follower, 3*backlogBytes)
		s.expectTrash(2)
		s.expectNeverBlocked()
	})
}

// The follower's disk has room for the queued messages, but not for a snapshot with the trash.
func TestTrashDoesNotKeepAFollowerOut(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startSmallDisks(t, 3, func(c *server.Config) { c.Cluster.SegmentBytes = 512 << 10 })
		leader, followers := s.Roles()
		away := followers[0]
		s.connect(leader)
		away.Stop()
		s.publish(backlogBytes / tinyBody)
		s.purge()
		s.publish(4)
		<-time.After(time.Minute)
		succeed(t, leader.Node().Snapshot())
		s.expectTrash(backlogBytes / tinyBody)
		s.leave(away, tinyFree+backlogBytes/2)
		away.Restart()
		s.awaitRecovery(away)
		if got := away.Machine().Totals().Messages; got != 4 {
			t.Errorf("the follower has %d messages, want 4", got)
		}
	})
}

func TestOnlyLargeEntriesYieldToAFollowersMemoryAlarm(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		used := map[string]*atomic.Uint64{}
		s := startSmallDisks(t, 3, func(c *server.Config) {
			used[c.Cluster.NodeID] = new(atomic.Uint64)
			c.Broker.Watermarks = broker.Watermarks{Budget: 48 << 20, MaxMemory: 1 << 30, MemoryUsed: used[c.Cluster.NodeID].Load}
		})
		leader, followers := s.Roles()
		s.connect(leader)
		s.publish(2)
		s.purge()
		ch := s.dial(leader).Channel(1)
		for i := range 300 { // each exchange has a hidden queue, which takes some KiB in the trash
			name := fmt.Sprint("e", i)
			ch.Call(&amqp091.ExchangeDeclare{Exchange: name, Type: "fanout"})
			ch.Call(&amqp091.QueueBind{Queue: "q", Exchange: name})
			ch.PutWith(name, "", "job", amqp091.Properties{Headers: amqp091.Map{"x-delay": int32(3600_000)}})
		}
		ch.Call(&amqp091.QueuePurge{Queue: "q"})
		s.expectTrash(302)
		used[followers[0].ID].Store(2 << 30)
		s.expectTrash(2)
	})
}
