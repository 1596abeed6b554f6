package resume

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	smallBudget = 64 << 20
	maxMessage  = 8 << 20 // the limit at smallBudget
	overHalf    = maxMessage/2 + 1
)

// budgets gives each node the budget that its function returns. The nodes share a heap, so that has
// no limit.
func budgets(of func(node string) uint64) func(*server.Config) {
	return func(config *server.Config) {
		config.Memory, config.Broker.EntryBytes = server.Divide(of(config.Cluster.NodeID)), 0
		config.Memory.Live = 0
	}
}

var smallBudgets = budgets(func(string) uint64 { return smallBudget })

// announce sends a publish and its content header, but no body.
func announce(ch *amqptest.Channel, queue string, size int) {
	publish := amqp091.BasicPublish{RoutingKey: []byte(queue)}
	ch.Raw(amqp091.AppendHeader(publish.AppendFrame(nil, ch.Number), ch.Number, uint64(size), nil))
}

func sendBody(ch *amqptest.Channel, size int) {
	for piece := make([]byte, 64<<10); size > 0; size -= len(piece) {
		ch.Raw(amqp091.AppendBody(nil, ch.Number, piece[:min(size, len(piece))]))
	}
}

func tooLarge(size int, node string, neededMiB int) string {
	return fmt.Sprintf("a message of %d bytes exceeds the limit of %d for a memory budget of 64 MiB (node '%s'); "+
		"send smaller messages or raise --memory to %dMiB", size, maxMessage, node, neededMiB)
}

// expectRefusal expects the channel to be closed for a size, and opens it again.
func expectRefusal(ch *amqptest.Channel, text string) {
	ch.T.Helper()
	m := ch.Expect(amqp091.ChannelCloseID).Method.(*amqp091.ChannelClose)
	if m.ReplyCode != uint16(amqp091.PreconditionFailed) || !strings.Contains(m.ReplyText, text) || !strings.HasSuffix(m.ReplyText, "MiB") {
		ch.T.Errorf("got %s, want %q and a remedy", amqptest.Describe(m), text)
	}
	ch.Send(&amqp091.ChannelCloseOk{})
	ch.Reopen()
}

func (c *testCluster) uploadBytes() uint64 { return c.leader().Machine().Totals().UploadBytes }

// countingConn counts the bytes that are written to a connection.
type countingConn struct {
	net.Conn
	written *atomic.Int64
}

func (c countingConn) Write(b []byte) (int, error) {
	c.written.Add(int64(len(b)))
	return c.Conn.Write(b)
}

func (c *testCluster) dialNative(written *atomic.Int64) (*client.Connection, *client.Channel) {
	c.t.Helper()
	network := c.Net.Attach("native")
	conn, err := client.Dial(c.t.Context(), c.Addresses(), client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := network.Dial(ctx, address)
		return countingConn{conn, written}, err
	}))
	c.check(err)
	ch, err := conn.Channel(c.t.Context())
	c.check(err)
	return conn, ch
}

func TestMessageAboveBudgetIsRefusedFromItsHeader(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		for _, r := range []role{oldLeader, third} {
			ch := c.connectTo(r)
			announce(ch, ch.Queue("q"), 100<<20)
			ch.ExpectClose(amqp091.PreconditionFailed, amqp091.BasicPublishID, tooLarge(100<<20, c.host(r), 400))
			ch.Reopen()
			c.expectPromptService(ch)
		}
	}, smallBudgets)
}

func TestNativeMessageAboveBudgetFailsAlone(t *testing.T) {
	skipIfShort(t)
	onCluster(t, func(t *testing.T, c *testCluster) {
		var written atomic.Int64
		conn, ch := c.dialNative(&written)
		defer conn.Close(t.Context())
		queue := c.connect().Queue("q")
		var confirms []*client.Confirm
		for _, size := range []int{10, 32 << 20, 2 << 20, 10} {
			confirm, err := ch.PublishAsync(t.Context(), "", queue, client.Message{Body: make([]byte, size)})
			c.check(err)
			confirms = append(confirms, confirm)
		}
		for i, confirm := range confirms {
			_, err := confirm.Wait(t.Context())
			if i != 1 {
				c.check(err)
			} else if err == nil || !strings.Contains(err.Error(), tooLarge(32<<20, c.host(oldLeader), 128)) {
				t.Errorf("got error %v", err)
			}
		}
		if n := written.Load(); n > 8<<20 {
			t.Errorf("the client sent %d bytes, although the first part was refused", n)
		}
		tx := ch.Tx()
		tx.Publish("", queue, client.Message{Body: make([]byte, overHalf)})
		tx.Publish("", queue, client.Message{Body: make([]byte, overHalf)})
		if _, err := tx.Commit(t.Context()); err == nil || !strings.Contains(err.Error(), "raise --memory") {
			t.Errorf("got error %v for the transaction", err)
		}
		c.await("the uploads to be dropped", func() bool { return c.uploadBytes() == 0 })
		c.connect().ExpectDepth(queue, 3)
	}, smallBudgets)
}

// The smallest budget applies, even while its node is down.
func TestSmallestBudgetLimitsTheCluster(t *testing.T) {
	small := ""
	onCluster(t, func(t *testing.T, c *testCluster) {
		small = c.host(newLeader)
		c.check(c.Stop(c.nodes[newLeader]))
		c.awaitHealthy()
		c.pass(time.Second)
		c.Crash(c.nodes[newLeader], 0)
		c.pass(5 * time.Second)
		ch := c.connectTo(third)
		announce(ch, "q", maxMessage+1)
		sendBody(ch, 512<<10)
		ch.ExpectClose(amqp091.PreconditionFailed, amqp091.BasicPublishID, tooLarge(maxMessage+1, small, 65))
	}, budgets(func(node string) uint64 {
		if node == small {
			return smallBudget
		}
		return 1 << 30
	}))
}

// Only one of these messages fits at a time, from its first part until it is in a message file.
func TestLargePublishesTakeTurns(t *testing.T) {
	skipIfShort(t)
	onCluster(t, func(t *testing.T, c *testCluster) {
		var publishers sync.WaitGroup
		other := c.connect()
		other.Queue("q")
		for _, r := range []role{oldLeader, newLeader, third} {
			ch := c.connectTo(r)
			ch.Confirm()
			publishers.Go(func() { ch.Put("", "q", strings.Repeat("x", overHalf)); ch.Settled(1, 1) })
		}
		c.await("all messages", func() bool {
			for _, i := range c.Up() {
				m := c.Server(i).Machine()
				if _, unwritten := m.Bodies(); unwritten+m.Totals().UploadBytes > maxMessage || c.leader().Broker().Blocked() {
					t.Fatalf("a node holds %d bytes and %d of uploads, or has an alarm", unwritten, m.Totals().UploadBytes)
				}
			}
			return c.leader().Machine().Totals().MessageBytes == 3*overHalf
		})
		publishers.Wait()
	}, smallBudgets)
}

// Each connection needs a second upload before it can finish its first, and both first ones fill the
// memory for their size.
func TestInterleavedUploadsDoNotDeadlock(t *testing.T) {
	skipIfShort(t)
	const size = 1<<20 + 1
	onCluster(t, func(t *testing.T, c *testCluster) {
		var publishers sync.WaitGroup
		for _, r := range []role{oldLeader, third} {
			first := c.connectTo(r)
			second := first.Conn.Channel(2)
			first.Confirm()
			second.Confirm()
			announce(first, first.Queue("q"), size)
			sendBody(first, size/2)
			publishers.Go(func() {
				c.pass(time.Second)
				second.Put("", "q", strings.Repeat("x", size))
				second.Settled(1, 1)
				sendBody(first, size-size/2)
				first.Settled(1, 1)
			})
		}
		publishers.Wait()
		c.connect().ExpectDepth("q", 4)
	}, smallBudgets)
}

// The oldest upload is idle, but in another size class, so nobody needs its memory.
func TestIdleUploadDoesNotDeadlockOthers(t *testing.T) {
	skipIfShort(t)
	const size = 1<<20 + 1
	onCluster(t, func(t *testing.T, c *testCluster) {
		idle, first := c.connect(), c.connect()
		announce(idle, idle.Queue("q"), overHalf)
		sendBody(idle, 512<<10)
		c.pass(time.Second)
		announce(first, "q", size)
		sendBody(first, size/2)
		c.pass(time.Second)
		second := first.Conn.Channel(2)
		second.Put("", "q", strings.Repeat("x", size))
		c.pass(15 * time.Second)
		idle.Conn.Channel(2).ExpectDepth("q", 1)
	}, smallBudgets)
}

// The messages exceed the connection's limit together, but the first ends soon after the second begins.
func TestLargeMessagesOnTwoChannelsTakeTurns(t *testing.T) {
	skipIfShort(t)
	onCluster(t, func(t *testing.T, c *testCluster) {
		for _, r := range []role{oldLeader, third} {
			first := c.connectTo(r)
			second := first.Conn.Channel(2)
			first.Confirm()
			second.Confirm()
			announce(first, first.Queue("q"), overHalf)
			sendBody(first, overHalf-1)
			c.pass(time.Second)
			announce(second, "q", overHalf)
			sendBody(second, 512<<10)
			c.pass(100 * time.Millisecond)
			sendBody(first, 1)
			sendBody(second, overHalf-512<<10)
			first.Settled(1, 1)
			second.Settled(1, 1)
		}
	}, smallBudgets)
}

// The second upload fits once the first has ended, which an alarm delays.
func TestAlarmDoesNotRefuseUploads(t *testing.T) {
	var u usage
	onCluster(t, func(t *testing.T, c *testCluster) {
		s := c.operate()
		defer s.Close()
		u.node.Store(c.host(oldLeader))
		u.memory.Store(2 * watermark)
		c.await("the alarm", c.leader().Broker().Blocked)
		var uploads sync.WaitGroup
		for upload := uint64(1); upload <= 2; upload++ {
			uploads.Go(func() {
				defer s.DropUpload(upload)
				ignore := broker.CompleterFunc(func(fsm.Result) {})
				if err := s.BodyPart(t.Context(), upload, 0, overHalf, []byte("x"), 0, ignore); err != nil {
					t.Error(err)
				}
			})
		}
		c.pass(5 * time.Second)
		u.memory.Store(0)
		uploads.Wait()
	}, u.configure, func(config *server.Config) { config.Broker.Watermarks.Budget = smallBudget })
}

func TestUploadCannotOutgrowItsReservation(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		s := c.operate()
		defer s.Close()
		ignore := broker.CompleterFunc(func(fsm.Result) {})
		c.check(s.BodyPart(t.Context(), 1, 1, 2, []byte("x"), 0, ignore)) // the state refuses the offset
		if s.BodyPart(t.Context(), 1, 0, 4*maxMessage, []byte("x"), 0, ignore) == nil {
			t.Error("an upload above the limit was accepted")
		}
	}, smallBudgets)
}

// A shovel's message is in memory twice while it is uploaded, so the next one must not be read yet.
func TestShovelDelaysLargeDeliveries(t *testing.T) {
	skipIfShort(t)
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		ch.Put("", ch.Queue("q"), strings.Repeat("x", overHalf))
		ch.ExpectDepth("q", 1)
		release := c.leader().Broker().ReserveIncoming(t.Context(), maxMessage)
		consumer := c.connect()
		consumer.Send(&amqp091.BasicConsume{Queue: "q", NoWait: true})
		c.pass(5 * time.Second)
		ch.ExpectDepth("q", 1)
		release()
		c.pass(time.Second)
		ch.ExpectDepth("q", 0)
		consumer.Deliver()
	}, smallBudgets)
}

func TestStalledUploadGivesWay(t *testing.T) {
	skipIfShort(t)
	onCluster(t, func(t *testing.T, c *testCluster) {
		stalled, waiting := c.connect(), c.connect()
		announce(stalled, stalled.Queue("q"), maxMessage)
		sendBody(stalled, 512<<10)
		c.pass(15 * time.Second)
		c.expectPromptService(stalled.Conn.Channel(2)) // nobody needs its memory yet
		waiting.Confirm()
		waiting.Put("", "q", strings.Repeat("x", overHalf))
		waiting.Settled(1, 1)
		stalled.Conn.ReceiveClose(amqp091.ConnectionForced, amqptest.AnyMethod, "")
	}, smallBudgets)
}

func TestTransactionWithinBudget(t *testing.T) {
	skipIfShort(t)
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		ch.Queue("q")
		publish := func(count, size int) {
			ch.Call(&amqp091.TxSelect{})
			ch.Raw(publishes(ch, "q", count, size))
		}
		publish(20, 256<<10)
		ch.Call(&amqp091.TxCommit{})
		publish(10, 1<<20)
		expectRefusal(ch, "unfinished messages")
		publish(300, 8<<10)
		expectRefusal(ch, "a transaction of")
		ch.ExpectDepth("q", 20)
		c.await("the uploads to be dropped", func() bool { return c.uploadBytes() == 0 })
	}, smallBudgets)
}

func TestSlowConsumersOfLargeMessagesTakeTurns(t *testing.T) {
	skipIfShort(t)
	const consumers = 3
	onCluster(t, func(t *testing.T, c *testCluster) {
		other := c.connect()
		fanOut(other, consumers, overHalf)
		var slow []*amqptest.Channel
		for i := range consumers {
			slow = append(slow, c.connectTo(role(i)))
			slow[i].Send(&amqp091.BasicConsume{Queue: fmt.Sprint(i), NoWait: true})
			c.pass(time.Second)
		}
		c.pass(5 * time.Second) // long enough for deliveries that are forced past the output budget
		for i, ch := range slow {
			for later := i + 1; later < consumers; later++ {
				other.ExpectDepth(fmt.Sprint(later), 1)
			}
			c.expectPromptService(other)
			if got := len(ch.Deliver().Body); got != overHalf {
				t.Errorf("got a body of %d bytes", got)
			}
		}
	}, smallBudgets)
}

// A message that was accepted under a larger budget can still be delivered, dead-lettered and moved.
func TestStoredMessageAboveBudgetStaysUsable(t *testing.T) {
	skipIfShort(t)
	budget := uint64(1 << 30)
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		arguments, err := amqp091.AppendMap(nil, amqp091.Map{"x-dead-letter-exchange": "",
			"x-dead-letter-routing-key": ch.Queue("dead"), "x-max-length": int64(5)})
		c.check(err)
		ch.Declare(&amqp091.QueueDeclare{Queue: "q", Durable: true, Arguments: arguments})
		ch.Put("", "q", strings.Repeat("x", maxMessage+1))
		ch.ExpectDepth("q", 1)
		budget = smallBudget
		c.check(c.Stop(c.nodes[newLeader]))
		c.awaitHealthy()
		c.await("the smaller budget", func() bool { return c.leader().Broker().CheckBodySize(maxMessage+1) != nil })

		ch.Consume("q", "")
		ch.Nack(ch.Deliver().Tag, false, false)
		c.await("the dead letter", func() bool { return ch.Look("dead").MessageCount == 1 })
		s := c.operate()
		defer s.Close()
		_, err = s.Move(t.Context(), broker.Move{Queue: "dead", Target: broker.TargetQueue, To: ch.Queue("moved")})
		c.check(err)
		if got := len(ch.MustGet("moved").Body); got != maxMessage+1 {
			t.Errorf("got a body of %d bytes", got)
		}
	}, budgets(func(string) uint64 { return budget }))
}
