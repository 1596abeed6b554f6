package mqtt_test

import (
	"bytes"
	"cmp"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/mqtt"
)

const (
	memoryLimit = 1 << 30
	quietTime   = 200 * time.Millisecond // virtual; every answer of a healthy cluster is faster
)

// cluster is three nodes in virtual time. Its clients connect to the followers in turn.
type cluster struct {
	*webtest.Cluster
	*testing.T
	memory  atomic.Uint64
	clients int

	defaultVersion mqtt.Version
}

func run(t *testing.T, test func(c *cluster), configure ...func(*server.Config)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{T: t, defaultVersion: mqtt.V5}
		c.Cluster = webtest.Start(t, append(configure, nodetest.WithMQTT, func(config *server.Config) {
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

func (c *cluster) policy(pattern, definition string) {
	c.api().Must("PUT", "/api/policies/%2F/p", fmt.Sprintf(`{"pattern":%q,"definition":%s}`, pattern, definition))
}

func (c *cluster) amqp() *amqp.Channel {
	conn, err := amqp.Open(c.Dial(c.Leader().AMQPAddr()), amqp.Config{Vhost: "/",
		SASL: []amqp.Authentication{&amqp.PlainAuth{Username: webtest.Root, Password: webtest.Password}}})
	c.equal(err, nil)
	ch, err := conn.Channel()
	c.equal(err, nil)
	return ch
}

// equal compares two values as they are printed.
func (c *cluster) equal(got, want any) {
	c.Helper()
	if g, w := fmt.Sprint(got), fmt.Sprint(want); g != w {
		c.Fatalf("\n got %.400s\nwant %.400s", g, w)
	}
}

func (c *cluster) queues() int { return c.Leader().Machine().Totals().Queues }

// client sends single packets, and answers none by itself.
type client struct {
	*cluster
	node    *nodetest.Node
	socket  net.Conn
	version mqtt.Version
	hello   mqtt.Packet
	edit    func(connect []byte) // may be nil
	stalled atomic.Bool
	lastID  uint16
	got     []mqtt.Packet // at the last call of receive

	mu    sync.Mutex
	inbox []mqtt.Packet // one without a type stands for the end
}

type option func(*client)

func v311(k *client)  { k.version = mqtt.V311 }
func clean(k *client) { k.hello.Login.CleanStart = true }

func on(n *nodetest.Node) option { return func(k *client) { k.node = n } }
func as(user string) option      { return func(k *client) { k.hello.Login.User = user } }

func with(id mqtt.Property, value uint32) option {
	return func(k *client) { k.hello.Properties = k.hello.Properties.WithUint(id, value) }
}

var persistent = with(mqtt.SessionExpiry, 3600)

func will(body string, delay uint32) option {
	return func(k *client) {
		k.hello.Login.Will = &mqtt.Message{Topic: "will", Payload: []byte(body), Properties: property(mqtt.WillDelay, delay)}
	}
}

func property(id mqtt.Property, value uint32) mqtt.Properties {
	return mqtt.Properties{}.WithUint(id, value)
}

// dial sends CONNECT.
func (c *cluster) dial(id string, options ...option) *client {
	followers := c.Followers()
	c.clients++
	k := &client{cluster: c, node: followers[c.clients%len(followers)], version: c.defaultVersion, hello: mqtt.Packet{Type: mqtt.Connect,
		Login: &mqtt.Login{ClientID: id, User: webtest.Root, Password: webtest.Password, HasUser: true, HasPassword: true}}}
	for _, o := range options {
		o(k)
	}
	k.socket = c.Dial(k.node.MQTTAddr())
	go k.read()
	connect := mqtt.Append(nil, k.version, &k.hello)
	if k.edit != nil {
		k.edit(connect)
	}
	_, _ = k.socket.Write(connect) // expect shows a closed connection
	return k
}

func (c *cluster) connect(id string, options ...option) *client {
	c.Helper()
	return c.dial(id, options...).expect("CONNACK")
}

func (k *client) read() {
	r := mqtt.NewReader(k.socket, 1<<28)
	r.Version = k.version
	for err := error(nil); err == nil && !k.stalled.Load(); {
		var p mqtt.Packet
		if err = r.Next(&p); err != nil {
			p = mqtt.Packet{}
		}
		if _, invalid := err.(*mqtt.Error); invalid {
			k.Error(err)
		}
		p.Payload, p.Properties, p.Reasons = bytes.Clone(p.Payload), bytes.Clone(p.Properties), append([]mqtt.Reason(nil), p.Reasons...)
		k.mu.Lock()
		k.inbox = append(k.inbox, p)
		k.mu.Unlock()
	}
}

func (k *client) send(p mqtt.Packet) *client {
	_, _ = k.socket.Write(mqtt.Append(nil, k.version, &p)) // expect shows a closed connection
	return k
}

func (k *client) answer(kind mqtt.Type, ids ...uint16) *client {
	for _, id := range ids {
		k.send(mqtt.Packet{Type: kind, ID: id})
	}
	return k
}

func (k *client) post(m mqtt.Message) *client {
	if m.QoS == 0 {
		return k.send(mqtt.Packet{Type: mqtt.Publish, Message: m})
	}
	k.lastID = k.lastID%65535 + 1
	return k.send(mqtt.Packet{Type: mqtt.Publish, ID: k.lastID, Message: m})
}

// publish sends a message for each word.
func (k *client) publish(topic string, qos uint8, bodies string) *client {
	for body := range strings.FieldsSeq(bodies) {
		k.post(mqtt.Message{Topic: topic, QoS: qos, Payload: []byte(body)})
	}
	return k
}

func (k *client) retain(topic, body string) *client {
	return k.post(mqtt.Message{Topic: topic, QoS: 1, Retain: true, Payload: []byte(body)})
}

func (k *client) request(filters ...mqtt.Filter) *client {
	return k.send(mqtt.Packet{Type: mqtt.Subscribe, ID: 9, Filters: filters})
}

func (k *client) subscribe(filter string, qos uint8) *client {
	k.Helper()
	return k.request(mqtt.Filter{Text: filter, QoS: qos}).expect(fmt.Sprintf("SUBACK 9 0x%x", qos))
}

func (k *client) unsubscribe(filter string) *client {
	return k.send(mqtt.Packet{Type: mqtt.Unsubscribe, ID: 9, Filters: []mqtt.Filter{{Text: filter}}})
}

// drop closes the socket without a DISCONNECT.
func (k *client) drop() {
	_ = k.socket.Close()
	time.Sleep(quietTime)
}

// receive returns the packets that have arrived once the cluster is quiet.
func (k *client) receive() []mqtt.Packet {
	time.Sleep(quietTime)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.got, k.inbox = k.inbox, nil
	return k.got
}

// expect compares the result of receive with a description.
func (k *client) expect(want string) *client {
	k.Helper()
	var list []string
	for _, p := range k.receive() {
		list = append(list, describe(p))
	}
	k.equal(strings.Join(list, ", "), want)
	return k
}

// because checks the reason string of the first packet of the last call of receive.
func (k *client) because(part string) *client {
	k.Helper()
	if text, _ := k.got[0].Properties.Bytes(mqtt.ReasonString); !bytes.Contains(text, []byte(part)) {
		k.Errorf("the reason %q lacks %q", text, part)
	}
	return k
}

func describe(p mqtt.Packet) string {
	var words []string
	add := func(present bool, format string, args ...any) {
		if present {
			words = append(words, fmt.Sprintf(format, args...))
		}
	}
	add(p.Type == mqtt.Publish, "%s=%.8s", p.Topic, p.Payload)
	add(p.Type != mqtt.Publish && p.Type != 0, "%v", p.Type)
	add(p.QoS > 0, "q%d", p.QoS)
	add(p.ID != 0, "%d", p.ID)
	add(p.Reason != 0, "%#x", uint8(p.Reason))
	for _, r := range p.Reasons {
		add(true, "%#x", uint8(r))
	}
	add(p.Dup, "dup")
	add(p.Retain, "retained")
	add(p.SessionPresent, "present")
	return cmp.Or(strings.Join(words, " "), "closed")
}
