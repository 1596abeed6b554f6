//go:build clients

package stomp

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"sync"
	"testing"

	paho "github.com/eclipse/paho.mqtt.golang"
	amqp "github.com/rabbitmq/amqp091-go"
)

// TestClients runs each client as a responder, which never reconnects. A responder subscribes to
// request.NAME.* on amq.topic, and sends "ready" to reply.NAME. It then returns each binary request
// unchanged, and each text in upper case, which shows that the client decoded it.
func TestClients(t *testing.T) {
	c := startCluster(t, 3)
	leader, err := c.nodes.Leader()
	must(t, err)
	near, far := (leader+1)%3, (leader+2)%3
	peers := []peer{c.amqpPeer(c.nodes.AMQP()[near]), c.mqttPeer(c.nodes.MQTT()[far])}

	var names []string
	start := func(name string, run func() error) {
		var running sync.WaitGroup
		running.Go(func() { c.fail(fmt.Errorf("%s ended: %w", name, run())) })
		t.Cleanup(running.Wait)
		c.expect(peers, name, "its start", []byte("ready"))
		names = append(names, name)
	}
	page := c.open("/")
	// One follower becomes the leader, so each client connects to both.
	for _, node := range []int{near, far} {
		stomp := c.nodes.STOMP()[node]
		for minor := range 3 {
			name := fmt.Sprintf("python1%d-%d", minor, node)
			start(name, func() error {
				out, err := exec.CommandContext(c.ctx, "python3", "testdata/responder.py", name, stomp, fmt.Sprint("1.", minor)).CombinedOutput()
				return fmt.Errorf("%v: %s", err, out)
			})
		}
		for library, address := range map[string]string{"stompjs7": stomp, "stompjs2": stomp, "amqp": c.nodes.AMQP()[node]} {
			name := fmt.Sprintf("%s-%d", library, node)
			start(name, func() error {
				_, err := page.Eval(`(library, name, url) => new Promise((_, reject) =>
					responders[library](name, url, (reason) => reject(new Error(reason)))?.catch(reject))`,
					library, name, "ws://"+address+"/ws")
				return err
			})
		}
	}

	c.exchange(peers, names, "before the kill")
	must(t, c.nodes.Processes()[leader].Kill())
	c.exchange(peers, names, "after the kill")
	must(t, context.Cause(c.ctx))
}

// exchange has each peer send every kind of body to each responder.
func (c *cluster) exchange(peers []peer, names []string, when string) {
	random := make([]byte, 2<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random)
	random = bytes.ReplaceAll(random, []byte{0}, []byte{1}) // stomp.py copies its buffer after each read with a NUL
	for _, request := range []struct{ kind, body string }{
		{"text", "grün, привет, 世界, 🐇"},
		{"text", strings.Repeat("é世ж", 20_000)}, // stompjs 2 would split a surrogate pair when sending
		{"binary", "\x00\xff\r\n\n\x00\xc3"},
		{"binary", "\x00" + string(random)},
	} {
		for _, name := range names {
			if request.kind == "binary" && strings.HasPrefix(name, "stompjs2") { // it supports only text
				continue
			}
			for _, p := range peers {
				label := fmt.Sprintf("%s from %s %s", request.kind, p.protocol, when)
				body := []byte(label + request.body)
				p.publish("request."+name+"."+request.kind, body)
				if request.kind == "text" {
					body = bytes.ToUpper(body)
				}
				c.expect(peers, name, label, body)
			}
		}
	}
}

// expect checks the next reply that each peer receives.
func (c *cluster) expect(peers []peer, name, request string, want []byte) {
	c.Helper()
	for _, p := range peers {
		what := fmt.Sprintf("%s's reply to %s, over %s", name, request, p.protocol)
		if key, got := p.receive(what); key != "reply."+name || !bytes.Equal(got, want) {
			c.Fatalf("%s: got %.80q (%d bytes) with the key %q, want %.80q (%d bytes)", what, got, len(got), key, want, len(want))
		}
	}
}

// peer is a client of another protocol that receives all replies, and never reconnects.
type peer struct {
	protocol string
	publish  func(key string, body []byte)
	receive  func(what string) (key string, body []byte)
}

func (c *cluster) amqpPeer(address string) peer {
	conn, err := amqp.DialConfig("amqp://"+address, amqp.Config{Heartbeat: patience})
	must(c, err)
	c.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	must(c, err)
	queue, err := ch.QueueDeclare("", false, true, true, false, nil)
	must(c, err)
	must(c, ch.QueueBind(queue.Name, "reply.*", "amq.topic", false, nil))
	deliveries, err := ch.Consume(queue.Name, "", true, false, false, false, nil)
	must(c, err)
	return peer{
		protocol: "AMQP",
		publish: func(key string, body []byte) {
			must(c, ch.Publish("amq.topic", key, false, false, amqp.Publishing{Body: body}))
		},
		receive: func(what string) (string, []byte) {
			d := take(c, what, deliveries)
			return d.RoutingKey, d.Body
		},
	}
}

func (c *cluster) mqttPeer(address string) peer {
	await := func(token paho.Token) {
		take(c, "an MQTT acknowledgement", token.Done())
		must(c, token.Error())
	}
	client := paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + address).SetAutoReconnect(false).
		SetConnectTimeout(patience).SetKeepAlive(patience).SetConnectionLostHandler(func(_ paho.Client, err error) { c.fail(err) }))
	await(client.Connect())
	c.Cleanup(func() { client.Disconnect(1000) })
	messages := make(chan paho.Message, 16)
	await(client.Subscribe("reply/+", 1, func(_ paho.Client, m paho.Message) { messages <- m }))
	return peer{
		protocol: "MQTT",
		publish: func(key string, body []byte) {
			await(client.Publish(strings.ReplaceAll(key, ".", "/"), 1, false, body))
		},
		receive: func(what string) (string, []byte) {
			m := take(c, what, messages)
			return strings.ReplaceAll(m.Topic(), "/", "."), m.Payload()
		},
	}
}
