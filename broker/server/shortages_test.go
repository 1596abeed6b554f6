package server_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
)

func TestDiskAlarmAdvisesPurgingOnlyIfThatEndsIt(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startSmallDisks(t, 1)
		n := s.Nodes[0]
		s.connect(n)
		s.publish(48)
		if err := n.Node().Snapshot(); err != nil { // a later one would change the free space
			t.Fatal(err)
		}
		s.leave(n, 0)
		s.awaitProblem(`other files on the disk: purging would not end the alarm, `+
			`as the largest backlog is 3.0 MiB, in vhost \"/\"`, true)
		s.awaitProblem("purge them", false)
		s.leave(n, tinyFree)
		s.awaitProblem(`messages of vhost \"/\" (3.0 MiB): consume or purge them`, true)
	})
}

func TestFullVhostIsListed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startSmallDisks(t, 3)
		leader, _ := s.Roles()
		s.connect(leader)
		s.publish(20)
		operator, err := leader.Broker().Operate(broker.Client{}, "/")
		succeed(t, err)
		defer operator.Close()
		for _, step := range []struct {
			messages       int64
			full, overfull bool
		}{{30, false, false}, {21, true, false}, {11, true, false}, {10, false, true}, {-1, false, false}} {
			limit := fsm.PutLimit{Name: "max-stored-bytes", Value: max(step.messages*tinyBody, -1)}
			succeed(t, operator.PutLimit(t.Context(), limit))
			s.awaitProblem(`vhost \"/\" is at or near its max-stored-bytes`, step.full)
			s.awaitProblem(`vhost \"/\" holds more than twice its max-stored-bytes`, step.overfull)
		}
		succeed(t, operator.PutLimit(t.Context(), fsm.PutLimit{Name: "max-messages", Value: 20}))
		s.awaitProblem(`is at or near its max-messages`, true)
	})
}

func TestFanOutWaitDoesNotBlameConnections(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var held atomic.Bool
		s := startSmallDisks(t, 1, func(c *server.Config) {
			c.Memory.Unwritten = 2 << 20
			c.Cluster.Files = heldDisk{c.Cluster.Files.(unsyncedDisk), &held}
		})
		ch := s.dial(s.Nodes[0]).Channel(1)
		for i := range 40 {
			ch.Bind(ch.Queue(fmt.Sprint(i)), "amq.fanout", "", nil)
		}
		held.Store(true)
		defer held.Store(false)
		for range 500 {
			ch.Put("amq.fanout", "", strings.Repeat("x", 1000)) // a larger body would not be copied
		}
		s.awaitProblem(`are written to disk", "advice": "publish less or to fewer queues`, true)
	})
}

func TestFullMajorityIsReady(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startSmallDisks(t, 3)
		_, followers := s.Roles()
		for _, n := range followers {
			s.leave(n, tinyFree/2)
		}
		for _, n := range followers {
			s.awaitProblem("publishing is blocked: node "+n.ID, true)
			s.Await("readiness", func() bool { status, _ := s.get(n, "/healthz/ready"); return status == 200 })
		}
	})
}
