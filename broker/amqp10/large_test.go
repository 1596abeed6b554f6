package amqp10_test

import (
	"bytes"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm/store/vfs"
	wire "github.com/warrenmq/warren/protocol/amqp10"
)

func TestStalledSenderDelaysNoOtherMessage(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		s.sender("q").transfer(wire.Transfer{More: true}, large(6<<20))
		s.pass(time.Second)
		start := time.Now()
		c.equal([]any{c.connect().begin().sender("q").send(large(3 << 20)), time.Since(start) < 5*time.Second}, "[accepted true]")
	}, func(c *server.Config) { c.Memory.InFlight = 4 << 20 })
}

func TestIncompleteMessagesOfManyConnectionsShareABudget(t *testing.T) {
	const budget = 4 << 20
	run(t, func(c *cluster, s *session) {
		for range 8 {
			c.connect().begin().sender("q").transfer(wire.Transfer{More: true}, large(1<<20))
		}
		c.equal([]any{c.ready("q"), s.sender("q").send(large(1 << 20))}, "[0 accepted]")
		c.equal(s.receiver("q").get().String() == large(1<<20), true)
		c.equal(private[atomic.Int64](c, "amqp.amqp10.partialMemory").Load() < budget*9/8, true)
	}, func(c *server.Config) { c.Memory.InFlight = budget })
}

func TestSpooledMessageIsUnchanged(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		body, l := large(3<<20), s.receiver("q")
		for i, m := range []amqp.Message{{Data: [][]byte{[]byte(body)}}, {Data: [][]byte{{1}, []byte(body), {2}}}, {Value: body}} {
			m.Properties, m.Footer = &amqp.MessageProperties{To: new("q")}, amqp.Annotations{"x-sum": "s"}
			tx := s.transaction()
			c.equal([]any{s.sender("").send(m), tx.publish("q", m), tx.commit()}, "[accepted accepted accepted]")
			for range 2 {
				got := l.get()
				got.Header, got.Annotations = nil, nil
				c.equal(bytes.Equal(c.encode(got.Message), c.encode(m)), true, i)
			}
		}
		whole := c.encode(body)
		c.equal(s.sender("q").send(wire.Value(whole[:len(whole)-1])), wire.DecodeError)
		c.equal(s.sender("q").send(wire.Value(slices.Concat(whole, wire.TypeProperties.Of()))), wire.DecodeError)
		c.equal(s.attach(coordinator).send(body), wire.NotAllowed)

		replies := s.attach(settled(from(wire.Source{Dynamic: true, Capabilities: wire.Symbol.Text("rabbitmq:volatile-queue")}))).grant(1)
		c.equal([]any{s.sender(string(replies.reply.Source.Field(0).Bytes())).send(body), replies.next().String() == body}, "[accepted true]")
	})
}

func TestFailingSpoolRejectsWhatExceedsTheMemoryBudget(t *testing.T) {
	var failing atomic.Value // the vfs.Op that fails in the spool
	run(t, func(c *cluster, s *session) {
		l := s.sender("q")
		for op, fitting := range map[vfs.Op]int{vfs.OpWrite: 3 << 20, vfs.OpRead: 1 << 20} {
			failing.Store(op)
			c.equal([]any{l.send(large(5 << 20)), l.send(large(fitting))}, []any{wire.ResourceLimitExceeded, "accepted"}, op)
		}
		c.equal(c.ready("q"), 2)
	}, func(c *server.Config) {
		c.Memory.InFlight = 4 << 20
		c.Cluster.Files = vfs.Hook(c.Cluster.Files, func(op vfs.Op, name string, size int, call func(int) error) error {
			if failing.Load() == op && strings.Contains(name, "transfer-spool") {
				return syscall.ENOSPC
			}
			return call(size)
		})
	})
}

func TestClosedWindowCannotHoldALargeMessage(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.declare("small", nil)
		s.fill("small", "m")
		s.fill("q", large(4<<20))
		small := s.beginWith(0).receiver("small").grant(1)
		l := s.beginWith(1).receiver("q").grant(1)
		l.pass(time.Second)
		for _, frames := range []uint32{9, 9, 1} { // a frame has 128 KiB
			c.equal(l.detached, "")
			l.widen(frames)
			l.pass(31 * time.Second)
		}
		c.equal([]any{l.detached, small.detached, c.ready("q")}, []any{wire.ResourceLimitExceeded, "", 1})
	})
}
