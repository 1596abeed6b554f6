package amqp_test

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Large bodies are uploaded to the Raft log in parts, and all clients share a budget of 1 GiB for
// them. A body that is never published must therefore be dropped while its connection is still
// open.
func TestAbandonedUploadsAreDropped(t *testing.T) {
	large := strings.Repeat("x", 2<<20)
	n := start(t, server.Config{})
	c := amqptest.Dial(t, n.AMQPAddr())
	for what, way := range map[string]func(ch *amqptest.Channel){
		"a transaction is rolled back": func(ch *amqptest.Channel) {
			ch.Call(&amqp091.TxSelect{})
			ch.Put("", "q", large)
			ch.Call(&amqp091.TxRollback{})
		},
		"the exchange does not exist": func(ch *amqptest.Channel) {
			ch.Put("none", "q", large)
			ch.ExpectClose(amqp091.NotFound, amqp091.BasicPublishID, "")
		},
		"the channel closes in a transaction": func(ch *amqptest.Channel) {
			ch.Call(&amqp091.TxSelect{})
			ch.Put("", "q", large)
			ch.Leave()
		},
	} {
		t.Run(what, func(t *testing.T) {
			ch := c.Channel(1)
			way(ch)
			other := c.Channel(2)
			other.Confirm()
			other.Put("", "q", "marker")
			other.Settled(1, 1)
			if left := n.Machine().Totals().UploadBytes; left != 0 {
				t.Errorf("%d upload bytes remain, want 0", left)
			}
			other.Leave()
			if what == "a transaction is rolled back" {
				ch.Leave()
			}
		})
	}
}

// During a memory alarm, the broker closes a connection that holds memory with an incomplete
// message or an open transaction, and tells the client why.
func TestAlarmClosesClientWithUnfinishedMessage(t *testing.T) {
	for what, begin := range map[string]func(ch *amqptest.Channel, message []byte){
		"message": func(ch *amqptest.Channel, message []byte) { ch.Raw(message[:len(message)/2]) },
		"transaction": func(ch *amqptest.Channel, message []byte) {
			ch.Call(&amqp091.TxSelect{})
			ch.Raw(message)
			ch.Quiet()
		},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			var used atomic.Uint64
			inVirtualTimeWith(t, broker.Watermarks{MemoryUsed: used.Load, MaxMemory: 1 << 20}, func(t *testing.T, connect func() *amqptest.Conn) {
				c := connect()
				c.Open(amqptest.Options{})
				ch := c.Channel(1)
				begin(ch, ch.Message(nil, &amqp091.BasicPublish{RoutingKey: []byte("q")}, nil, make([]byte, 1<<20)))
				used.Store(2 << 20)
				m := c.Expect(0, amqp091.ConnectionCloseID).Method.(*amqp091.ConnectionClose)
				if m.ReplyCode != uint16(amqp091.ConnectionForced) || !strings.Contains(m.ReplyText, "incomplete messages on this connection") {
					t.Error(amqptest.Describe(m))
				}
				c.Send(0, &amqp091.ConnectionCloseOk{})
				c.ExpectClosed(amqptest.Patience)
			})
		})
	}
}
