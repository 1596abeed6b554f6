//go:build rabbitmq

package rabbitmq

import (
	"fmt"
	"net"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

const (
	largeBody  = 256 << 10
	largeCount = 300 // more bytes than a shovel's memory and the sockets hold
	smallQueue = `{"durable": true, "arguments": {"x-max-length": 5, "x-overflow": "reject-publish"}}`
)

// fillWith publishes the messages from first up to end, with bodies of the given size.
func fillWith(t *testing.T, ch *amqp.Channel, queue string, first, end, size int) {
	t.Helper()
	must(t, ch.Confirm(false))
	var confirms []*amqp.DeferredConfirmation
	for n := first; n < end; n++ {
		c, err := ch.PublishWithDeferredConfirm("", queue, false, false,
			amqp.Publishing{MessageId: strconv.Itoa(n), DeliveryMode: amqp.Persistent, Body: make([]byte, size)})
		must(t, err)
		confirms = append(confirms, c)
	}
	for _, c := range confirms {
		if !c.Wait() {
			t.Fatalf("a message for %s was refused", queue)
		}
	}
}

// declareLimited creates a vhost with the quorum queue "jobs", which drops a message at its second requeue.
func declareLimited(t *testing.T, rabbit *broker, vhost string) *amqp.Channel {
	rabbit.put(t, `{}`, "vhosts", vhost)
	ch := rabbit.channel(t, "guest", "guest", vhost)
	_, err := ch.QueueDeclare("jobs", true, false, false, false, amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 1})
	must(t, err)
	return ch
}

// deafConn stops reading once it is told to.
type deafConn struct {
	net.Conn
	deaf   atomic.Bool
	closed chan struct{}
}

func (c *deafConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.deaf.Load() {
		<-c.closed
		return 0, net.ErrClosed
	}
	return n, err
}

// outlastSendTimeout returns when RabbitMQ has disconnected a new consumer that does not read.
func outlastSendTimeout(t *testing.T, rabbit *broker) {
	// A vhost is never shared: RabbitMQ reports that it exists before its creator has permissions.
	vhost := "witness of " + t.Name()
	rabbit.put(t, `{}`, "vhosts", vhost)
	ch := rabbit.channel(t, "guest", "guest", vhost)
	q, err := ch.QueueDeclare(t.Name(), true, false, false, false, nil)
	must(t, err)
	socket, err := net.Dial("tcp", rabbit.amqp)
	must(t, err)
	defer socket.Close()
	must(t, socket.(*net.TCPConn).SetReadBuffer(64<<10))
	deaf := &deafConn{Conn: socket, closed: make(chan struct{})}
	defer close(deaf.closed)
	conn, err := amqp.Open(deaf, amqp.Config{Vhost: vhost, SASL: []amqp.Authentication{&amqp.PlainAuth{Username: "guest", Password: "guest"}}})
	must(t, err)
	witness, err := conn.Channel()
	must(t, err)
	_, err = witness.Consume(q.Name, "", true, false, false, false, nil)
	must(t, err)
	deaf.deaf.Store(true)
	fillWith(t, ch, q.Name, 0, 12, 1<<20)
	await(t, "RabbitMQ's send timeout", func() bool {
		q, err = ch.QueueDeclarePassive(q.Name, true, false, false, false, nil)
		must(t, err)
		return q.Consumers == 0
	})
	_, err = ch.QueueDelete(q.Name, false, false, false)
	must(t, err)
}

// readSlowly takes a message of the queue "jobs" after each of three send timeouts, and then the
// rest. It expects each of count messages once, in order.
func readSlowly(t *testing.T, rabbit *broker, w *warren, vhost string, count int) {
	source, ch := rabbit.channel(t, "guest", "guest", vhost), w.channel(t, "guest", "guest", vhost)
	await(t, "a full queue", func() bool { return w.length(t, vhost, "jobs") == 5 })
	var got []string
	for range 3 {
		outlastSendTimeout(t, rabbit)
		await(t, "a message", func() bool {
			d, ok, err := ch.Get("jobs", true)
			must(t, err)
			if ok {
				got = append(got, d.MessageId)
			}
			return ok
		})
	}
	deliveries, err := ch.Consume("jobs", "", true, false, false, false, nil)
	must(t, err)
	await(t, "the remaining messages", func() bool {
		for {
			select {
			case d := <-deliveries:
				got = append(got, d.MessageId)
				continue
			default:
			}
			for n, id := range got {
				if id != strconv.Itoa(n) {
					t.Fatalf("message %s arrived in place of %d, after %v", id, n, got[:n])
				}
			}
			return len(got) == count
		}
	})
	if q, err := source.QueueDeclarePassive("jobs", true, false, false, false, nil); err != nil || q.Messages > 0 {
		t.Errorf("the source still has %+v (%v)", q, err)
	}
}

// testSlowShovel lets small messages raise the prefetch count before large ones arrive.
func testSlowShovel(t *testing.T, rabbit *broker) {
	const vhost, small = "slow shovel", 20
	ch, w := declareLimited(t, rabbit, vhost), startWarren(t, 1)
	fillWith(t, ch, "jobs", 0, small, 10)
	fillWith(t, ch, "jobs", small, small+largeCount, largeBody)
	w.put(t, `{}`, "vhosts", vhost)
	w.put(t, smallQueue, "queues", vhost, "jobs")
	w.put(t, fmt.Sprintf(`{"value": {"src-uri": "amqp://%s/slow%%20shovel", "src-queue": "jobs", "reconnect-delay": 0.1,
		"dest-uri": "amqp:///slow%%20shovel", "dest-queue": "jobs"}}`, rabbit.amqp), "parameters", "shovel", vhost, "slow")
	readSlowly(t, rabbit, w, vhost, small+largeCount)
	var status struct{ State, Reason string }
	must(t, w.api.Get(t.Context(), adminapi.Path("shovels", "vhost", vhost, "slow"), &status))
	if status.State != "running" {
		t.Errorf("status %+v", status)
	}
}

func testSlowMigration(t *testing.T, rabbit *broker) {
	const vhost = "slow migration"
	ch, w := declareLimited(t, rabbit, vhost), startWarren(t, 1)
	fillWith(t, ch, "jobs", 0, largeCount, largeBody)
	w.put(t, `{}`, "vhosts", vhost)
	w.put(t, smallQueue, "queues", vhost, "jobs")
	p := w.command(t, "migrate", "--from", "http://guest:guest@"+rabbit.http, "--only-vhost", vhost, "--follow", "--yes")
	must(t, p.Start())
	readSlowly(t, rabbit, w, vhost, largeCount)
	must(t, p.Signal(syscall.SIGINT))
	wantText(t, finish(t, p, 0), "delivery limit of 1", fmt.Sprint("moved ", largeCount, " messages;"))
}
