package server_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// The copies of each message exceed Memory.Unwritten, but share one body.
func TestWideFanOutBlocksNobody(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const queues, messages = 40, 5
		var log nodetest.Log
		nodes := testCluster{nodetest.Start(t, 3, log.Capture, func(c *server.Config) { c.Memory.Unwritten = 32 << 10 }), t}
		nodes.AwaitFeatureLevel()
		leader, followers := nodes.Roles()
		conn := nodes.dial(followers[0])
		ch := conn.Channel(1)
		for i := range queues {
			ch.Bind(ch.Queue(fmt.Sprint(i)), "amq.fanout", "", nil)
		}
		ch.Confirm()
		for range messages {
			ch.Put("amq.fanout", "", strings.Repeat("x", 1000))
		}
		ch.Settled(1, messages)
		nodes.Await("a snapshot", func() bool { _, unwritten := leader.Machine().Bodies(); return unwritten == 0 })
		if n := log.Count("publishes blocked"); n > 0 {
			t.Errorf("publishes were blocked %d times", n)
		}

		operator, err := leader.Broker().Operate(broker.Client{}, "/")
		succeed(t, err)
		defer operator.Close()
		succeed(t, operator.PutLimit(t.Context(), fsm.PutLimit{Name: "max-transaction-copies", Value: queues}))
		tx := conn.Channel(2)
		tx.Call(&amqp091.TxSelect{})
		tx.Ack(tx.Get("0", false).Tag, false)
		tx.Put("amq.fanout", "", "small")
		tx.Put("amq.fanout", "", strings.Repeat("x", fsm.MaxInlineBody+1))
		tx.Refused(&amqp091.TxCommit{}, amqp091.PreconditionFailed, "partial tx completion: nothing was published: "+
			"the transaction exceeds max-transaction-copies (40) of vhost '/' at its message 2; commit more often")
		ch.ExpectDepth("0", messages)
		ch.ExpectDepth("1", messages)
		nodes.Await("the end of the upload", func() bool { return leader.Machine().Totals().UploadBytes == 0 })
	})
}

func TestFanOutOfLargerBodiesIsNotDelayed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		nodes := testCluster{nodetest.Start(t, 1, func(c *server.Config) { c.Memory.Unwritten = 1 << 20 }), t}
		nodes.AwaitFeatureLevel()
		ch := nodes.dial(nodes.Nodes[0]).Channel(1)
		for i := range 50 {
			ch.Bind(ch.Queue(fmt.Sprint(i)), "amq.fanout", "", nil)
		}
		ch.Confirm()
		began := time.Now()
		for range 20 {
			ch.Put("amq.fanout", "", strings.Repeat("x", 64<<10))
		}
		ch.Settled(1, 20)
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("the confirms took %v of virtual time", took)
		}
	})
}
