package frontend_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	amqp10 "github.com/Azure/go-amqp"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/mqtttest"
)

const warmUpRounds, countedRounds = 20, 40

// waitingClient is one client of a cluster that has the queue "q", bound to the fanout exchange "x".
type waitingClient struct {
	*testing.T
	cluster *nodetest.Cluster
	node    *nodetest.Node
	name    string
}

// waitingPattern is an operation that clients repeat. min and max bound the log entries in which
// all clients together complete one operation each.
type waitingPattern struct {
	name     string
	clients  int
	min, max float64
	prepare  func(w waitingClient) (operate func())
}

func TestEntriesOfClientsThatWait(t *testing.T) {
	for _, p := range []waitingPattern{
		{"0-9-1/confirm", 3, 1, 1.1, amqpConfirm},
		{"0-9-1/confirm-60", 60, 1, 1.1, amqpConfirm},
		{"0-9-1/redeclare", 3, 1, 1.1, amqpRedeclare},
		{"0-9-1/channel-per-message", 3, 1, 1.1, amqpChannelPerMessage},
		{"0-9-1/connection-per-message", 3, 1, 2.1, amqpConnectionPerMessage},
		{"0-9-1/commit", 3, 1, 1.1, amqpCommit},
		{"0-9-1/get", 3, 0, 0.3, amqpGet},
		{"0-9-1/get-empty", 3, 0, 0, amqpGetEmpty},
		{"0-9-1/request-reply", 3, 2, 2.2, amqpRequest},
		{"0-9-1/temporary-queue", 3, 4, 4.4, amqpTemporaryQueue},
		{"native/confirm", 3, 1, 1.1, nativeConfirm},
		{"native/confirm-60", 60, 1, 1.1, nativeConfirm},
		{"native/redeclare", 3, 1, 1.1, nativeRedeclare},
		{"native/channel-per-message", 3, 1, 1.1, nativeChannelPerMessage},
		{"native/connection-per-message", 3, 1, 2.1, nativeConnectionPerMessage},
		{"native/commit", 3, 1, 1.1, nativeCommit},
		{"native/get", 3, 1, 1.1, nativeGet}, // Ack waits for its commit
		{"native/get-empty", 3, 0, 0, nativeGetEmpty},
		{"native/request-reply", 3, 2, 2.2, nativeRequest},
		{"native/temporary-queue", 3, 4, 4.4, nativeTemporaryQueue},
		{"1.0/confirm", 3, 1, 1.1, amqp10Confirm},
		{"MQTT/confirm", 3, 1, 1.1, mqttConfirm},
	} {
		t.Run(p.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				got := p.countEntries(t)
				t.Logf("%.2f entries per operation", got)
				if got < p.min || got > p.max {
					t.Errorf("want %v to %v", p.min, p.max)
				}
			})
		})
	}
}

func withSlowFsyncs(c *server.Config) {
	c.Cluster.Files = vfs.Hook(c.Cluster.Files, func(op vfs.Op, name string, size int, call func(int) error) error {
		if op == vfs.OpSync && strings.Contains(name, "seg-") {
			time.Sleep(5 * time.Millisecond)
		}
		return call(size)
	})
}

// countEntries returns the most entries per operation that any client saw. The clients start at
// different times.
func (p waitingPattern) countEntries(t *testing.T) float64 {
	c := nodetest.Start(t, 3, nodetest.WithMQTT, withSlowFsyncs)
	c.AwaitFeatureLevel()
	c.Net.Delay(50 * time.Microsecond)
	leader := c.Leader()
	_, setup := waitingClient{t, c, leader, "setup"}.amqp()
	declareAll(setup)
	setup.Bind("q", "amq.topic", "#", nil)
	var operations []func()
	for i := range p.clients {
		operations = append(operations, p.prepare(waitingClient{t, c, c.Nodes[i%3], fmt.Sprint("client-", i)}))
	}
	entries := make([]uint64, p.clients)
	var clients sync.WaitGroup
	for i, operate := range operations {
		clients.Go(func() {
			time.Sleep(time.Duration(i) * 700 * time.Microsecond)
			for range warmUpRounds {
				operate()
			}
			before, _ := leader.Machine().Applied()
			for range countedRounds {
				operate()
			}
			after, _ := leader.Machine().Applied()
			entries[i] = after - before
		})
	}
	clients.Wait()
	return float64(slices.Max(entries)) / countedRounds
}

func (w waitingClient) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w waitingClient) amqp() (*amqptest.Conn, *amqptest.Channel) {
	conn := amqptest.On(w, w.cluster.Dial(w.node.Config.AMQPAddr))
	conn.Open(amqptest.Options{})
	return conn, conn.Channel(1)
}

func (w waitingClient) fill() {
	conn, _ := w.amqp()
	conn.Fill("q", make([]string, warmUpRounds+countedRounds)...)
}

func declareAll(ch *amqptest.Channel) {
	ch.Call(&amqp091.ExchangeDeclare{Exchange: "x", Type: "fanout", Durable: true})
	ch.Call(&amqp091.QueueDeclare{Queue: "q", Durable: true})
	ch.Bind("q", "x", "", nil)
}

// confirming returns a function that publishes and awaits the confirm.
func confirming(ch *amqptest.Channel) func() {
	ch.Confirm()
	var tag uint64
	return func() {
		tag++
		ch.Put("x", "", "m")
		ch.Settled(tag, tag)
	}
}

func amqpConfirm(w waitingClient) func() {
	_, ch := w.amqp()
	return confirming(ch)
}

func amqpRedeclare(w waitingClient) func() {
	_, ch := w.amqp()
	publish := confirming(ch)
	return func() {
		declareAll(ch)
		publish()
	}
}

func amqpChannelPerMessage(w waitingClient) func() {
	conn, _ := w.amqp()
	return func() {
		ch := conn.Channel(2)
		confirming(ch)()
		ch.Leave()
	}
}

func amqpConnectionPerMessage(w waitingClient) func() {
	return func() {
		conn, ch := w.amqp()
		declareAll(ch)
		confirming(ch)()
		conn.Close()
	}
}

func amqpCommit(w waitingClient) func() {
	_, ch := w.amqp()
	ch.Call(&amqp091.TxSelect{})
	return func() {
		ch.Put("x", "", "m")
		ch.Call(&amqp091.TxCommit{})
	}
}

func amqpGet(w waitingClient) func() {
	w.fill()
	_, ch := w.amqp()
	return func() { ch.Ack(ch.MustGet("q").Tag, false) }
}

func amqpGetEmpty(w waitingClient) func() {
	_, ch := w.amqp()
	return func() {
		if ch.Get("q", false) != nil {
			w.Error("the queue is not empty")
		}
	}
}

func consumeTemporary(ch *amqptest.Channel, exchange string) (queue string) {
	queue = ch.Declare(&amqp091.QueueDeclare{Exclusive: true, AutoDelete: true}).Queue
	ch.Bind(queue, exchange, queue, nil)
	ch.Consume(queue, "temporary")
	return queue
}

func amqpRequest(w waitingClient) func() {
	_, requester := w.amqp()
	_, responder := w.amqp()
	requests, replies := consumeTemporary(responder, "amq.direct"), consumeTemporary(requester, "amq.direct")
	return func() {
		requester.PutWith("", requests, "request", amqp091.Properties{ReplyTo: replies})
		responder.Ack(responder.Deliver().Tag, false)
		responder.PutWith("", replies, "reply", amqp091.Properties{CorrelationID: "1"})
		requester.Ack(requester.Deliver().Tag, false)
	}
}

func amqpTemporaryQueue(w waitingClient) func() {
	_, ch := w.amqp()
	return func() {
		consumeTemporary(ch, "x")
		ch.Call(&amqp091.BasicCancel{ConsumerTag: "temporary"})
	}
}

// nativeClient is a channel of the Go client.
type nativeClient struct {
	waitingClient
	conn *client.Connection
	ch   *client.Channel
}

func (w waitingClient) native() nativeClient {
	conn, err := client.Dial(w.Context(), []string{w.node.Config.NativeAddr},
		client.WithDialer(w.cluster.Dialer("client")), client.WithCredentials("guest", "guest"))
	w.check(err)
	w.Cleanup(func() { _ = conn.Close(context.Background()) })
	return nativeClient{waitingClient: w, conn: conn}.newChannel()
}

func (n nativeClient) newChannel() nativeClient {
	ch, err := n.conn.Channel(n.Context())
	n.check(err)
	n.ch = ch
	return n
}

func (n nativeClient) publish() {
	_, err := n.ch.Publish(n.Context(), "x", "", client.Message{})
	n.check(err)
}

func (n nativeClient) redeclareAndPublish() {
	n.check(n.ch.DeclareExchange(n.Context(), client.Exchange{Name: "x", Kind: "fanout", Durable: true}))
	_, err := n.ch.DeclareQueue(n.Context(), client.Queue{Name: "q", Durable: true})
	n.check(err)
	n.check(n.ch.Bind(n.Context(), "x", "q", "", nil))
	n.publish()
}

func (n nativeClient) consumeTemporary() (string, *client.Consumer) {
	q, err := n.ch.DeclareQueue(n.Context(), client.Queue{Exclusive: true, AutoDelete: true})
	n.check(err)
	n.check(n.ch.Bind(n.Context(), "x", q.Name, "", nil))
	consumer, err := n.ch.Consume(n.Context(), q.Name, client.ConsumeOptions{AutoAck: true})
	n.check(err)
	return q.Name, consumer
}

func nativeConfirm(w waitingClient) func()   { return w.native().publish }
func nativeRedeclare(w waitingClient) func() { return w.native().redeclareAndPublish }

func nativeChannelPerMessage(w waitingClient) func() {
	first := w.native()
	return func() {
		n := first.newChannel()
		n.publish()
		w.check(n.ch.Close(w.Context()))
	}
}

func nativeConnectionPerMessage(w waitingClient) func() {
	return func() {
		n := w.native()
		n.redeclareAndPublish()
		w.check(n.conn.Close(w.Context()))
	}
}

func nativeCommit(w waitingClient) func() {
	n := w.native()
	return func() {
		tx := n.ch.Tx()
		tx.Publish("x", "", client.Message{})
		_, err := tx.Commit(w.Context())
		w.check(err)
	}
}

func nativeGet(w waitingClient) func() {
	w.fill()
	n := w.native()
	return func() {
		d, err := n.ch.Get(w.Context(), "q", false)
		w.check(err)
		w.check(d.Ack(w.Context()))
	}
}

func nativeGetEmpty(w waitingClient) func() {
	n := w.native()
	return func() {
		if d, err := n.ch.Get(w.Context(), "q", false); d != nil || err != nil {
			w.Errorf("got %v and %v from an empty queue", d, err)
		}
	}
}

func nativeRequest(w waitingClient) func() {
	requester, responder := w.native(), w.native()
	requestQueue, requests := responder.consumeTemporary()
	replyQueue, replies := requester.consumeTemporary()
	return func() {
		_, err := requester.ch.PublishAsync(w.Context(), "", requestQueue, client.Message{ReplyTo: replyQueue})
		w.check(err)
		request := <-requests.Deliveries()
		_, err = responder.ch.PublishAsync(w.Context(), "", request.ReplyTo, client.Message{CorrelationID: "1"})
		w.check(err)
		<-replies.Deliveries()
	}
}

func nativeTemporaryQueue(w waitingClient) func() {
	n := w.native()
	return func() {
		_, consumer := n.consumeTemporary()
		w.check(consumer.Cancel(w.Context()))
	}
}

func amqp10Confirm(w waitingClient) func() {
	conn, err := amqp10.NewConn(w.Context(), w.cluster.Dial(w.node.Config.AMQPAddr),
		&amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest")})
	w.check(err)
	w.Cleanup(func() { _ = conn.Close() })
	session, err := conn.NewSession(w.Context(), nil)
	w.check(err)
	sender, err := session.NewSender(w.Context(), "/queues/q", nil)
	w.check(err)
	return func() { w.check(sender.Send(w.Context(), amqp10.NewMessage([]byte("m")), nil)) }
}

func mqttConfirm(w waitingClient) func() {
	device := mqtttest.Connect(w, w.cluster.Dial(w.node.MQTTAddr()), mqtt.Login{ClientID: w.name})
	return func() { device.Publish(mqtt.Message{Topic: "t"}) }
}
