package stomp_test

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/internal/frontend/stomp/frame"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

const (
	memoryLimit = 1 << 30
	quietTime   = 200 * time.Millisecond // virtual; every answer of a healthy cluster is faster
)

// cluster is three nodes in virtual time. Its clients connect to a follower.
type cluster struct {
	*webtest.Cluster
	*testing.T
	memory atomic.Uint64
}

func run(t *testing.T, test func(c *cluster), configure ...func(*server.Config)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{T: t}
		c.Cluster = webtest.Start(t, append(configure, nodetest.WithSTOMP, func(config *server.Config) {
			config.AMQPAddr = config.Cluster.NodeID + ":5672"
			config.Broker.Watermarks.MaxMemory, config.Broker.Watermarks.MemoryUsed = memoryLimit, c.memory.Load
		})...)
		c.Net.Delay(nodetest.Latency)
		c.AwaitFeatureLevel()
		test(c)
		c.AwaitConvergence()
	})
}

// pass advances virtual time.
func pass(d time.Duration) { time.Sleep(d) }

func (c *cluster) api() webtest.Client { return c.Client("client", c.Leader()).As(webtest.Root) }

func (c *cluster) ok(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func equal[T comparable](c *cluster, got, want T) {
	c.Helper()
	if got != want {
		c.Fatalf("\n got %.600v\nwant %.600v", fmt.Sprint(got), fmt.Sprint(want))
	}
}

func (c *cluster) amqp() *amqp.Channel { return c.amqpOn(c.Dial(c.Leader().AMQPAddr())) }

func (c *cluster) amqpOn(socket net.Conn) *amqp.Channel {
	conn, err := amqp.Open(socket, amqp.Config{Vhost: "/",
		SASL: []amqp.Authentication{&amqp.PlainAuth{Username: webtest.Root, Password: webtest.Password}}})
	c.ok(err)
	ch, err := conn.Channel()
	c.ok(err)
	return ch
}

// drain removes the ready messages of a queue, and returns their bodies.
func (c *cluster) drain(queue string) string {
	c.Helper()
	pass(quietTime)
	var bodies []string
	for ch := c.amqp(); ; {
		m, found, err := ch.Get(queue, true)
		c.ok(err)
		if !found {
			return strings.Join(bodies, " ")
		}
		bodies = append(bodies, string(m.Body))
	}
}

func (c *cluster) queues() int {
	pass(quietTime)
	return c.Leader().Machine().Totals().Queues
}

// received is a frame from the server, or one with the command "closed".
type received struct {
	frame.Frame
	body string
}

func (r received) String() string {
	words := []string{r.Command, r.Get("receipt-id"), r.Get("message")}
	if r.Command == "MESSAGE" {
		words = []string{r.body}
	}
	return strings.Join(strings.Fields(strings.Join(words, " ")), " ")
}

// client sends single frames, and answers none by itself.
type client struct {
	*cluster
	socket net.Conn
	inbox  chan received
}

func (c *cluster) dial() *client { return c.clientOn(c.Dial(c.Followers()[0].STOMPAddr())) }

func (c *cluster) clientOn(socket net.Conn) *client {
	k := &client{c, socket, make(chan received, 1<<14)}
	go func() {
		defer close(k.inbox)
		r := frame.NewReader(socket, 1<<20)
		for f := (frame.Frame{}); r.Next(&f) == nil; f = (frame.Frame{}) {
			var body []byte
			for piece, _ := r.Body(1 << 20); len(piece) > 0; piece, _ = r.Body(1 << 20) {
				body = append(body, piece...)
			}
			k.inbox <- received{f, string(body)}
		}
		k.inbox <- received{Frame: frame.Frame{Command: "closed"}}
	}()
	return k
}

// hello returns a CONNECT whose headers override the defaults.
func hello(headers ...string) string {
	return fmt.Sprintf("CONNECT %s accept-version:1.2 login:%s passcode:%s", strings.Join(headers, " "), webtest.Root, webtest.Password)
}

func (c *cluster) connect(headers ...string) *client {
	c.Helper()
	k := c.dial()
	k.send(hello(headers...)).expect("CONNECTED")
	return k
}

// encode converts frames of the form "COMMAND name:value …|body". ">" stands for "destination:".
func encode(frames ...string) string {
	var b strings.Builder
	for _, f := range frames {
		head, body, _ := strings.Cut(f, "|")
		b.WriteString(strings.Join(strings.Fields(strings.ReplaceAll(head, ">", "destination:")), "\n") + "\n\n" + body + "\x00")
	}
	return b.String()
}

func (k *client) send(frames ...string) *client { return k.write(encode(frames...)) }

func (k *client) write(text string) *client {
	_, _ = io.WriteString(k.socket, text) // expect shows a closed connection
	return k
}

// receive returns the frames that arrive until the connection is quiet.
func (k *client) receive() (frames []received) {
	for {
		select {
		case f, open := <-k.inbox:
			if !open {
				return frames
			}
			frames = append(frames, f)
		case <-time.After(quietTime):
			return frames
		}
	}
}

// expect compares all frames that arrive with a comma-separated list.
func (k *client) expect(want string) []received {
	k.Helper()
	frames := k.receive()
	var got []string
	for _, f := range frames {
		got = append(got, cmp.Or(f.String(), "empty"))
		if f.Command == "ERROR" {
			k.Log(f.body)
		}
	}
	equal(k.cluster, strings.Join(got, ", "), want)
	return frames
}

func (k *client) leave() {
	k.Helper()
	k.send("DISCONNECT receipt:bye").expect("RECEIPT bye, closed")
}

func ack(m received) string { return "ACK id:" + m.Get("ack") }
