package main

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/bench/systems"
	"github.com/warrenmq/warren/protocol/mqtt"
)

// mqttClient is an MQTT 5 connection for one goroutine. It writes its packets when it has to wait for
// input, so that it needs few system calls.
type mqttClient struct {
	socket  net.Conn
	in      *mqtt.Reader
	out     []byte
	packet  mqtt.Packet // the last one received
	lastID  uint16
	resumed bool // the broker had the session
}

// dialMQTT logs in as guest. The session is persistent unless login has CleanStart. The connection
// closes when ctx ends.
func dialMQTT(ctx context.Context, address string, login mqtt.Login) (*mqttClient, error) {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = socket.Close() })
	c := &mqttClient{socket: socket}
	c.in = mqtt.NewReader(c, 1<<20)
	c.in.Version = mqtt.V5
	login.User, login.Password, login.HasUser, login.HasPassword = "guest", "guest", true, true
	p := mqtt.Packet{Type: mqtt.Connect, Login: &login}
	p.Properties = p.Properties.WithUint(mqtt.ReceiveMaximum, systems.MQTTWindow)
	if !login.CleanStart {
		p.Properties = p.Properties.WithUint(mqtt.SessionExpiry, 3600)
	}
	c.send(&p)
	err = c.expect(mqtt.Connack)
	c.resumed = c.packet.SessionPresent
	return c, err
}

// Read is the source of c.in.
func (c *mqttClient) Read(b []byte) (int, error) {
	_ = c.socket.SetDeadline(time.Now().Add(requestTimeout))
	if len(c.out) > 0 {
		if _, err := c.socket.Write(c.out); err != nil {
			return 0, err
		}
		c.out = c.out[:0]
	}
	return c.socket.Read(b)
}

func (c *mqttClient) send(p *mqtt.Packet) { c.out = mqtt.Append(c.out, mqtt.V5, p) }

// expect reads a packet, which must have the given type and report success.
func (c *mqttClient) expect(want mqtt.Type) error {
	p := &c.packet
	if err := c.in.Next(p); err != nil {
		return fmt.Errorf("wait for %v: %w", want, err)
	}
	if p.Type != want || p.Reason != mqtt.Success {
		text, _ := p.Properties.Bytes(mqtt.ReasonString)
		return fmt.Errorf("got %v with the reason %#x %q, want a successful %v", p.Type, byte(p.Reason), text, want)
	}
	return nil
}

func (c *mqttClient) subscribe(filter string) error {
	return c.subscribeAll(mqtt.Filter{Text: filter, QoS: 1})
}

// subscribeAll sends one SUBSCRIBE, and fails unless each filter is granted its QoS.
func (c *mqttClient) subscribeAll(filters ...mqtt.Filter) error {
	c.send(&mqtt.Packet{Type: mqtt.Subscribe, ID: 1, Filters: filters})
	err := c.expect(mqtt.Suback)
	for i, f := range filters {
		if err == nil && byte(c.packet.Reasons[i]) != f.QoS {
			err = fmt.Errorf("the subscription to %s got the code %#x, want QoS %d", f.Text, byte(c.packet.Reasons[i]), f.QoS)
		}
	}
	return err
}

// publish sends the messages that next returns, at QoS 1, until it reports the last one. It returns
// their number once all are acknowledged.
func (c *mqttClient) publish(window int, next func(i int) (topic string, payload []byte, last bool)) (sent int, err error) {
	for last, acknowledged := false, 0; err == nil && (!last || acknowledged < sent); acknowledged++ {
		for ; !last && sent-acknowledged < window; sent++ {
			c.lastID = c.lastID%65535 + 1
			p := mqtt.Packet{Type: mqtt.Publish, ID: c.lastID, Message: mqtt.Message{QoS: 1}}
			p.Topic, p.Payload, last = next(sent)
			c.send(&p)
		}
		err = c.expect(mqtt.Puback)
	}
	return sent, err
}

// receive acknowledges the next delivery, and returns its payload, which is valid until the next read.
func (c *mqttClient) receive() ([]byte, error) {
	if err := c.expect(mqtt.Publish); err != nil {
		return nil, err
	}
	c.send(&mqtt.Packet{Type: mqtt.Puback, ID: c.packet.ID})
	return c.packet.Payload, nil
}

// ping writes the waiting packets, and fails if a delivery precedes the response.
func (c *mqttClient) ping() error {
	c.send(&mqtt.Packet{Type: mqtt.Pingreq})
	return c.expect(mqtt.Pingresp)
}
