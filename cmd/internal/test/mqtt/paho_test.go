//go:build clients

package mqtt

import (
	"bytes"
	"fmt"
	"net"
	"strconv"

	"github.com/eclipse/paho.golang/paho"
	paho3 "github.com/eclipse/paho.mqtt.golang"
)

func (c cluster) await(t paho3.Token) {
	c.Helper()
	take(c, t.Done())
	c.check(t.Error())
}

func (c cluster) paho3Session() {
	messages := make(chan string, 16)
	connect := func(url, id string, present bool) paho3.Client {
		client := paho3.NewClient(paho3.NewClientOptions().AddBroker(url).SetProtocolVersion(4).SetClientID(id).
			SetUsername("/:guest").SetPassword("guest").SetTLSConfig(c.nodes.Access().TLS).
			SetCleanSession(false).SetAutoReconnect(false).SetConnectTimeout(patience).
			SetDefaultPublishHandler(func(_ paho3.Client, m paho3.Message) {
				messages <- fmt.Sprintf("%s %d %s", m.Topic(), m.Qos(), m.Payload())
			}))
		token := client.Connect()
		c.await(token)
		c.Cleanup(func() { client.Disconnect(1000) })
		c.equal(token.(*paho3.ConnectToken).SessionPresent(), present)
		return client
	}
	publisher, subscriber := connect("wss://"+c.secure[0]+"/mqtt", "p3", false), connect("tcp://"+c.plain[1], "s3", false)
	c.await(subscriber.Subscribe("paho3/+", 2, nil))
	subscriber.Disconnect(uint(patience.Milliseconds()))
	c.await(publisher.Publish("paho3/a.b", 1, false, "queued"))
	connect("ssl://"+c.secure[2], "s3", true)
	c.equal(take(c, messages), "paho3/a.b 1 queued")
	for qos := range byte(3) {
		c.await(publisher.Publish("paho3/c", qos, false, "live"))
		c.equal(take(c, messages), fmt.Sprintf("paho3/c %d live", qos))
	}
}

// client5 is a paho.golang client, which does not reconnect.
type client5 struct {
	c        cluster
	client   *paho.Client
	socket   net.Conn
	messages chan *paho.Publish
}

// connect5 starts a session whose client ID the node assigns.
func (c cluster) connect5(node int, will *paho.WillMessage) client5 {
	socket, err := net.Dial("tcp", c.plain[node%len(c.plain)])
	c.check(err)
	messages := make(chan *paho.Publish, 64)
	client := paho.NewClient(paho.ClientConfig{Conn: socket, PacketTimeout: patience,
		OnPublishReceived: []func(paho.PublishReceived) (bool, error){
			func(r paho.PublishReceived) (bool, error) { messages <- r.Packet; return true, nil }}})
	_, err = client.Connect(c.ctx, &paho.Connect{CleanStart: true, KeepAlive: 120, WillMessage: will})
	c.check(err)
	c.Cleanup(func() { _ = client.Disconnect(&paho.Disconnect{}) })
	return client5{c, client, socket, messages}
}

func (x client5) subscribe(filter string) client5 {
	_, err := x.client.Subscribe(x.c.ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: filter, QoS: 2}},
		Properties: &paho.SubscribeProperties{SubscriptionIdentifier: new(7)}})
	x.c.check(err)
	return x
}

func (x client5) publish(p paho.Publish) {
	_, err := x.client.Publish(x.c.ctx, &p)
	x.c.check(err)
}

func (c cluster) paho5Properties() {
	publisher, subscriber := c.connect5(0, nil), c.connect5(1, nil).subscribe("properties/#")
	describe := func(m *paho.Publish) []any {
		p := m.Properties
		return []any{m.Topic, m.QoS, p.ContentType, p.ResponseTopic, p.CorrelationData, p.User, string(m.Payload)}
	}
	for qos, size := range []int{0, 10, 3 << 20} {
		sent := paho.Publish{Topic: "properties", QoS: byte(qos), Payload: bytes.Repeat([]byte("x"), size),
			Properties: &paho.PublishProperties{ContentType: "text/plain", ResponseTopic: "re/ply", CorrelationData: []byte{0, 255},
				User: paho.UserProperties{{Key: "b", Value: "1"}, {Key: "a", Value: "é"}, {Key: "b", Value: "2"}}}}
		publisher.publish(sent)
		got := take(c, subscriber.messages)
		c.equal(describe(got), describe(&sent))
		if id := got.Properties.SubscriptionIdentifier; id == nil || *id != 7 {
			c.Error("the delivery lacks the subscription identifier")
		}
	}
}

func (c cluster) paho5Shared() {
	const filter = "$share/workers/jobs"
	publisher, a, b := c.connect5(0, nil), c.connect5(1, nil).subscribe(filter), c.connect5(2, nil).subscribe(filter)
	for i, toA, toB := 0, 0, 0; min(toA, toB) < 3; i++ {
		publisher.publish(paho.Publish{Topic: "jobs", QoS: 1, Payload: []byte(strconv.Itoa(i))})
		var m *paho.Publish
		select {
		case m = <-a.messages:
			toA++
		case m = <-b.messages:
			toB++
		case <-c.ctx.Done():
			c.Fatalf("the members received %d and %d of %d messages", toA, toB, i+1)
		}
		c.equal(string(m.Payload), i)
	}
}

func (c cluster) paho5Will() {
	watcher := c.connect5(0, nil).subscribe("wills/+")
	c.check(c.connect5(1, &paho.WillMessage{Topic: "wills/left", QoS: 1}).client.Disconnect(&paho.Disconnect{}))
	c.check(c.connect5(1, &paho.WillMessage{Topic: "wills/lost", QoS: 1}).socket.Close())
	c.equal(take(c, watcher.messages).Topic, "wills/lost")
}

func (c cluster) paho5LeaderKill() {
	leader := c.leader()
	publisher := c.connect5(leader+1, &paho.WillMessage{Topic: "kill", QoS: 1, Payload: []byte("will")})
	subscriber := c.connect5(leader+2, nil).subscribe("kill")
	const count = 20
	for i := range count {
		if i == count/2 {
			c.check(c.nodes.Processes()[leader].Kill())
		}
		publisher.publish(paho.Publish{Topic: "kill", QoS: 2, Payload: []byte(strconv.Itoa(i))})
	}
	for i := range count {
		c.equal(string(take(c, subscriber.messages).Payload), i)
	}
}
