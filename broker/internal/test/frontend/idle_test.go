package frontend_test

import (
	"bytes"
	"fmt"
	"net"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/mqtt"
)

// exchange is a request, and bytes that its answer contains.
type exchange struct{ request, answer []byte }

func (e exchange) awaitAnswer(t *testing.T, c net.Conn) {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(time.Minute))
	for got := []byte{}; !bytes.Contains(got, e.answer); {
		b := make([]byte, 1024)
		n, err := c.Read(b)
		if got = append(got, b[:n]...); err != nil {
			t.Fatalf("got %q and then %v, want %q", got, err, e.answer)
		}
	}
}

// idleProtocol describes a subscriber with its own queue.
type idleProtocol struct {
	address   func(*nodetest.Node) string
	subscribe func(name string) []exchange
	later     exchange
	maxKiB    float64 // of live heap for both sides of the connection, with a fifth to spare
}

func mqttPacket(p mqtt.Packet) []byte { return mqtt.Append(nil, mqtt.V311, &p) }

func amqpCall(channel uint16, request, answer amqp091.Method) exchange {
	const headerBytes, idBytes = 7, 4
	return exchange{request.AppendFrame(nil, channel), answer.AppendFrame(nil, channel)[headerBytes:][:idBytes]}
}

var idleProtocols = map[string]idleProtocol{
	"MQTT": {
		address: func(n *nodetest.Node) string { return n.MQTTAddr() },
		subscribe: func(name string) []exchange {
			login := mqtt.Login{ClientID: name, CleanStart: true, KeepAlive: 600,
				User: "guest", Password: "guest", HasUser: true, HasPassword: true}
			return []exchange{
				{mqttPacket(mqtt.Packet{Type: mqtt.Connect, Login: &login}), mqttPacket(mqtt.Packet{Type: mqtt.Connack})},
				{mqttPacket(mqtt.Packet{Type: mqtt.Subscribe, ID: 1, Filters: []mqtt.Filter{{Text: name, QoS: 1}}}),
					mqttPacket(mqtt.Packet{Type: mqtt.Suback, ID: 1, Reasons: []mqtt.Reason{1}})}}
		},
		later:  exchange{mqttPacket(mqtt.Packet{Type: mqtt.Pingreq}), mqttPacket(mqtt.Packet{Type: mqtt.Pingresp})},
		maxKiB: 30,
	},
	"AMQP": {
		address: func(n *nodetest.Node) string { return n.AMQPAddr() },
		subscribe: func(name string) []exchange {
			return []exchange{
				{amqp091.ProtocolHeader[:], []byte("en_US")},
				amqpCall(0, &amqp091.ConnectionStartOk{Mechanism: "PLAIN", Response: "\x00guest\x00guest"}, &amqp091.ConnectionTune{}),
				{request: (&amqp091.ConnectionTuneOk{ChannelMax: 1, FrameMax: 4096, Heartbeat: 60}).AppendFrame(nil, 0)},
				amqpCall(0, &amqp091.ConnectionOpen{VirtualHost: "/"}, &amqp091.ConnectionOpenOk{}),
				amqpCall(1, &amqp091.ChannelOpen{}, &amqp091.ChannelOpenOk{}),
				amqpCall(1, &amqp091.QueueDeclare{Queue: name, Exclusive: true}, &amqp091.QueueDeclareOk{}),
				amqpCall(1, &amqp091.BasicConsume{Queue: name}, &amqp091.BasicConsumeOk{})}
		},
		later:  amqpCall(1, &amqp091.BasicQos{PrefetchCount: 1}, &amqp091.BasicQosOk{}),
		maxKiB: 22,
	},
	"STOMP": {
		address: func(n *nodetest.Node) string { return n.STOMPAddr() },
		subscribe: func(name string) []exchange {
			return []exchange{
				{[]byte("CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest\n\n\x00"), []byte("CONNECTED")},
				{[]byte("SUBSCRIBE\nid:1\nack:client\nreceipt:1\ndestination:/topic/" + name + "\n\n\x00\n"), []byte("RECEIPT")}}
		},
		later:  exchange{[]byte("\nBEGIN\ntransaction:t\nreceipt:2\n\n\x00"), []byte("receipt-id:2")},
		maxKiB: 24,
	},
}

func (p idleProtocol) connect(t *testing.T, c *nodetest.Cluster, name string) net.Conn {
	t.Helper()
	conn := c.Dial(p.address(c.Leader()))
	t.Cleanup(func() { _ = conn.Close() })
	for _, e := range p.subscribe(name) {
		if _, err := conn.Write(e.request); err != nil {
			t.Fatal(err)
		}
		e.awaitAnswer(t, conn)
	}
	return conn
}

func withEachIdleProtocol(t *testing.T, test func(*testing.T, *nodetest.Cluster, idleProtocol)) {
	for name, p := range idleProtocols {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, 1, nodetest.WithMQTT, nodetest.WithSTOMP)
				c.AwaitFeatureLevel()
				test(t, c, p)
			})
		})
	}
}

// idleUsage returns the process's goroutines and live heap once the connections are idle.
func idleUsage() (goroutines, kib float64) {
	time.Sleep(12 * time.Second)
	synctest.Wait()
	runtime.GC()
	runtime.GC() // empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(runtime.NumGoroutine()), float64(m.HeapAlloc) / 1024
}

// The test measures the whole process, so it must not be parallel.
func TestIdleSubscribersStaySmall(t *testing.T) {
	const subscribers = 400
	withEachIdleProtocol(t, func(t *testing.T, c *nodetest.Cluster, p idleProtocol) {
		p.connect(t, c, "first")
		goroutinesBefore, kibBefore := idleUsage()
		for i := range subscribers {
			p.connect(t, c, fmt.Sprint("device", i))
		}
		goroutines, kib := idleUsage()
		goroutines, kib = (goroutines-goroutinesBefore)/subscribers, (kib-kibBefore)/subscribers
		t.Logf("%.2f goroutines and %.1f KiB per subscriber", goroutines, kib)
		if goroutines > 1.1 {
			t.Errorf("got %.2f goroutines per subscriber, want 1", goroutines)
		}
		if kib > p.maxKiB {
			t.Errorf("got %.1f KiB of live heap per subscriber, want at most %v", kib, p.maxKiB)
		}
	})
}

func TestConnectionMayBecomeIdleAtAnyByte(t *testing.T) {
	withEachIdleProtocol(t, func(t *testing.T, c *nodetest.Cluster, p idleProtocol) {
		conn := p.connect(t, c, "device")
		for _, b := range p.later.request {
			time.Sleep(time.Second)
			if _, err := conn.Write([]byte{b}); err != nil {
				t.Fatal(err)
			}
		}
		p.later.awaitAnswer(t, conn)
	})
}
