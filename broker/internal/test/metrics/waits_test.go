package metrics_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	waitsBudget    = 64 << 20
	waitsMaxMemory = 48 << 20
)

// throttled is a cluster with the queue q, whose clients connect to one node.
type throttled struct {
	monitored
	via    *nodetest.Node
	admin  webtest.Client
	memory *atomic.Uint64 // the usage that the nodes report
}

// onEachRole runs a test with clients of the leader, and with clients of a follower.
func onEachRole(t *testing.T, test func(throttled)) {
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			memory := new(atomic.Uint64)
			monitor(t, 10, func(t *testing.T, m monitored) {
				m.AwaitFeatureLevel()
				leader, followers := m.Roles()
				c := throttled{m, leader, m.Client("192.0.2.1", leader).As(webtest.Root), memory}
				if role == "follower" {
					c.via = followers[0]
				}
				c.admin.Must("PUT", "/api/queues/%2F/q", `{"durable":true}`)
				test(c)
			}, nodetest.WithMQTT, nodetest.WithSTOMP, func(c *server.Config) {
				c.Broker.Watermarks = broker.Watermarks{Budget: waitsBudget, MemoryUsed: memory.Load, MaxMemory: waitsMaxMemory,
					Unwritten: func() uint64 { return 0 }, MaxUnwritten: 16 << 20}
			})
		})
	}
}

func (c throttled) connect() (*amqptest.Conn, *amqptest.Channel) {
	conn := amqptest.On(c.t, c.Dial(c.via.AMQPAddr()))
	conn.Open(amqptest.Options{Vhost: "/", Response: "\x00" + webtest.Root + "\x00" + webtest.Password})
	return conn, conn.Channel(1)
}

// sendPart connects, and sends a message of the given size without its last bytes.
func (c throttled) sendPart(size, missing int) {
	conn, ch := c.connect()
	frames := ch.Message(nil, &amqp091.BasicPublish{RoutingKey: []byte("q")}, nil, make([]byte, size))
	conn.TryRaw(frames[:len(frames)-missing], 100*time.Millisecond)
}

// expectWait repeats step until a connection shows the reason, and the metric has it too.
func (c throttled) expectWait(reason, state string, step func()) {
	c.t.Helper()
	series := `warren_publish_wait_seconds_total{reason="` + reason + `"}`
	var connections string
	for range 40 {
		step()
		connections = c.admin.Must("GET", "/api/connections?columns=state,wait.reason", "").Body
		shown := strings.Contains(connections, fmt.Sprintf(`{"state":%q,"wait":{"reason":%q}}`, state, reason))
		if shown && c.scrape(c.Leader(), "/metrics")[series] > 0 {
			return
		}
	}
	c.t.Fatalf("%s is %v, and the connections are %s", series, c.scrape(c.Leader(), "/metrics")[series], connections)
}

func pause() { <-time.After(100 * time.Millisecond) }

func (c throttled) limitRate() {
	c.admin.Must("PUT", "/api/vhost-limits/%2F/max-publish-rate", `{"value":10}`)
}

// waitCauses provokes each reason, and returns the step that sustains it.
var waitCauses = map[string]func(throttled) (step func()){
	"alarm": func(c throttled) func() {
		_, ch := c.connect()
		c.memory.Store(2 * waitsMaxMemory)
		return func() { ch.Put("", "q", "x"); pause() }
	},
	"near_alarm": func(c throttled) func() {
		_, ch := c.connect()
		c.memory.Store(waitsMaxMemory - 20_000)
		return func() { ch.Put("", "q", strings.Repeat("x", 10_000)); pause() }
	},
	"rate_limit": func(c throttled) func() {
		_, ch := c.connect()
		c.limitRate()
		return func() { ch.Put("", "q", "x"); ch.Put("", "q", "x"); pause() }
	},
	"large_messages": func(c throttled) func() {
		for range 4 {
			c.sendPart(6<<20, 5<<20)
		}
		return pause
	},
	"incomplete_messages": func(c throttled) func() {
		for range 12 {
			c.sendPart(1000<<10, 1000)
		}
		return pause
	},
	"disk_behind": func(c throttled) func() {
		conn, ch := c.connect()
		for i := range 100 {
			ch.Bind(ch.Queue(fmt.Sprint("copy-", i)), "amq.fanout", "", nil)
		}
		// Queues would share a body of this size.
		properties := amqptest.Properties(c.t, amqp091.Properties{Headers: amqp091.Map{"h": make([]byte, 30_000)}})
		message := ch.Message(nil, &amqp091.BasicPublish{Exchange: []byte("amq.fanout")}, properties, nil)
		conn.Raw(bytes.Repeat(message, 20))
		return pause
	},
	"consumers_behind": func(c throttled) func() {
		const prefetch = 100
		conn, publisher := c.connect()
		var burst []byte
		for range 3 * prefetch {
			burst = publisher.Message(burst, &amqp091.BasicPublish{RoutingKey: []byte("q")}, nil, []byte("x"))
		}
		_, consumer := c.connect()
		consumer.Qos(prefetch, false)
		consumer.Consume("q", "slow")
		var delivered uint64
		return func() {
			for range 10 {
				conn.Raw(burst)
				for range prefetch {
					consumer.Deliver()
					delivered++
				}
				consumer.Ack(delivered, true)
				<-time.After(10 * time.Millisecond)
			}
		}
	},
	"in_flight": func(c throttled) func() {
		conn, ch := c.connect()
		message := ch.Message(nil, &amqp091.BasicPublish{RoutingKey: []byte("nowhere")}, nil, make([]byte, 50_000))
		leader, followers := c.Roles()
		return func() { // nothing commits during a partition that is too short for an election
			for _, f := range followers {
				c.Net.Cut(leader.ID, f.ID)
			}
			var sending sync.WaitGroup
			sending.Go(func() { conn.TryRaw(bytes.Repeat(message, 150), time.Minute) })
			pause()
			c.Net.Heal()
			sending.Wait()
			pause()
		}
	},
}

func TestEachWaitHasItsReason(t *testing.T) {
	for reason, provoke := range waitCauses {
		t.Run(reason, func(t *testing.T) {
			state := "flow"
			if reason == "alarm" {
				state = "blocked"
			}
			onEachRole(t, func(c throttled) { c.expectWait(reason, state, provoke(c)) })
		})
	}
}

func TestPublishesThatDoNotWaitAreNotCounted(t *testing.T) {
	onEachRole(t, func(c throttled) {
		conn, _ := c.connect()
		conn.Fill("q", "a", "b", "c")
		want, got := samples{}, c.scrape(c.Leader(), "/metrics")
		for reason := range waitCauses {
			want[`warren_publish_wait_seconds_total{reason="`+reason+`"}`] = 0
		}
		got.expect(c.t, want)
		for series := range got {
			if _, tested := want[series]; !tested && strings.HasPrefix(series, "warren_publish_wait") {
				c.t.Errorf("no test provokes %s", series)
			}
		}
		c.admin.Expect("GET", "/api/connections?columns=state,wait", "", 200, `[{"state":"running"}]`)
	})
}

// rawPublisher sends a handshake, and returns a step that publishes two messages.
func (c throttled) rawPublisher(socket net.Conn, handshake, publish string) func() {
	_, err := io.WriteString(socket, handshake)
	c.check(err)
	return func() {
		_, err := io.WriteString(socket, publish+publish)
		c.check(err)
		pause()
	}
}

func TestOtherProtocolsShowTheirWaits(t *testing.T) {
	for protocol, connect := range map[string]func(throttled) (step func()){
		"STOMP": func(c throttled) func() {
			return c.rawPublisher(c.Dial(c.via.STOMPAddr()),
				"CONNECT\naccept-version:1.2\nhost:/\nlogin:root\npasscode:test12\n\n\x00",
				"SEND\ndestination:/amq/queue/q\n\nx\x00")
		},
		"MQTT": func(c throttled) func() {
			return c.rawPublisher(c.Dial(c.via.MQTTAddr()),
				"\x10\x1b\x00\x04MQTT\x04\xc2\x00\x00\x00\x01c\x00\x04root\x00\x06test12", "\x30\x04\x00\x01tx")
		},
		"AMQP 1.0": func(c throttled) func() {
			ctx := context.Background()
			conn, err := amqp10.NewConn(ctx, c.Dial(c.via.AMQPAddr()),
				&amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain(webtest.Root, webtest.Password)})
			c.check(err)
			c.t.Cleanup(func() { _ = conn.Close() })
			session, err := conn.NewSession(ctx, nil)
			c.check(err)
			sender, err := session.NewSender(ctx, "/queues/q", nil)
			c.check(err)
			return func() { c.check(sender.Send(ctx, amqp10.NewMessage([]byte("x")), nil)) }
		},
		"native": func(c throttled) func() {
			ctx := context.Background()
			conn, err := client.Dial(ctx, []string{c.via.NativeAddr()}, client.WithDialer(c.Dialer("192.0.2.3")),
				client.WithCredentials(webtest.Root, webtest.Password))
			c.check(err)
			c.t.Cleanup(func() { _ = conn.Close(ctx) })
			ch, err := conn.Channel(ctx)
			c.check(err)
			return func() { // no publish waits while the test looks
				for range 5 {
					_, err := ch.Publish(ctx, "", "q", client.Message{})
					c.check(err)
				}
			}
		},
	} {
		t.Run(protocol, func(t *testing.T) {
			onEachRole(t, func(c throttled) {
				c.limitRate()
				c.expectWait("rate_limit", "flow", connect(c))
				c.admin.Must("DELETE", "/api/vhost-limits/%2F/max-publish-rate", "")
				<-time.After(7 * time.Second)
				c.admin.Expect("GET", "/api/connections?columns=state,wait", "", 200, `[{"state":"running"}]`)
			})
		})
	}
}
