//go:build processes

package failover

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/mqtttest"
)

func releaseHasMQTT() bool { return *releasedLevel >= fsm.LevelMQTT }

// mqttTopics holds the topics of every session. Each has its own subscription.
var mqttTopics = []mqtt.Message{{Topic: "q0"}, {Topic: "q1", QoS: 1}, {Topic: "q2", QoS: 2}, {Topic: "shared", QoS: 1}}

// mqttSessions checks that sessions of the released binary outlast an upgrade. The client "offline" is
// away throughout. "connected" loses its node with unacknowledged messages, and is back on an upgraded
// node while the feature level rises. The methods do nothing if the release has no MQTT.
type mqttSessions struct {
	*upgrade
	connected *mqtttest.Client
}

// startMQTT creates the sessions and their messages through a node of the released binary.
func (u *upgrade) startMQTT(n *node) *mqttSessions {
	s := &mqttSessions{upgrade: u}
	if !releaseHasMQTT() {
		return s
	}
	subscriber := func(id string) *mqtttest.Client {
		c := s.connect(n, id, false)
		c.Subscribe(mqtt.Filter{Text: "q0"}, mqtt.Filter{Text: "q1/#", QoS: 1}, mqtt.Filter{Text: "q2", QoS: 2},
			mqtt.Filter{Text: "$share/" + id + "/shared", QoS: 1})
		return c
	}
	offline := subscriber("offline").Send(mqtt.Packet{Type: mqtt.Disconnect})
	if _, err := offline.Read(make([]byte, 1)); err == nil {
		u.t.Fatal("the connection is still open after DISCONNECT")
	}
	s.connected = subscriber("connected")
	s.publish(n, "old").Retain("kept", "old")
	for range mqttTopics {
		s.connected.Expect(mqtt.Publish)
	}
	s.connected.Subscribe(mqtt.Filter{Text: "kept", QoS: 1})
	s.connected.Expect(mqtt.Publish)
	return s
}

// resumeOn reconnects the client whose node was restarted.
func (s *mqttSessions) resumeOn(n *node) {
	if releaseHasMQTT() {
		s.connected = s.connect(n, "connected", true)
		s.expect(s.connected, "kept:1:old:retained q1:1:old q2:2:old shared:1:old")
		s.publish(n, "mixed")
		s.expect(s.connected, "q0:0:mixed q1:1:mixed q2:2:mixed shared:1:mixed")
	}
}

// verifyOn checks the old messages and new ones, without subscribing again.
func (s *mqttSessions) verifyOn(n *node) {
	if !releaseHasMQTT() {
		return
	}
	s.publish(n, "new")
	s.expect(s.connected, "q0:0:new q1:1:new q2:2:new shared:1:new")
	offline := s.connect(n, "offline", true)
	s.expect(offline, `q0:0:old q0:0:mixed q0:0:new q1:1:old q1:1:mixed q1:1:new
		q2:2:old q2:2:mixed q2:2:new shared:1:old shared:1:mixed shared:1:new`)
	s.publish(n, "last")
	for _, c := range []*mqtttest.Client{s.connected, offline} {
		s.expect(c, "q0:0:last q1:1:last q2:2:last shared:1:last")
		c.Subscribe(mqtt.Filter{Text: "kept"})
		s.expect(c, "kept:0:old:retained")
	}
}

func (s *mqttSessions) connect(n *node, id string, resumes bool) *mqtttest.Client {
	s.t.Helper()
	socket, err := net.Dial("tcp", n.mqtt)
	s.check(err)
	c := mqtttest.Open(s.t, socket, mqtt.Login{ClientID: id})
	if present := c.Expect(mqtt.Connack).SessionPresent; present != resumes {
		s.t.Fatalf("client %q got Session Present %t", id, present)
	}
	return c
}

// publish sends a payload to every topic, and returns the publisher.
func (s *mqttSessions) publish(n *node, payload string) *mqtttest.Client {
	c := s.connect(n, payload, false)
	for _, m := range mqttTopics {
		m.Payload = []byte(payload)
		c.Send(mqtt.Packet{Type: mqtt.Publish, ID: 1, Message: m})
		switch m.QoS {
		case 1:
			c.Expect(mqtt.Puback)
		case 2:
			c.Expect(mqtt.Pubrec)
			c.Send(mqtt.Packet{Type: mqtt.Pubrel, ID: 1}).Expect(mqtt.Pubcomp)
		}
	}
	return c
}

// expect acknowledges deliveries, given as words TOPIC:QOS:PAYLOAD. Each topic must keep its order.
func (s *mqttSessions) expect(c *mqtttest.Client, words string) {
	s.t.Helper()
	want := strings.Fields(words)
	defer func() {
		if len(want) > 0 {
			s.t.Log("missing deliveries:", want)
		}
	}()
	for releases := 0; len(want) > 0 || releases > 0; {
		p := c.Next()
		if p.Type == mqtt.Pubrel {
			c.Send(mqtt.Packet{Type: mqtt.Pubcomp, ID: p.ID})
			releases--
			continue
		}
		got := fmt.Sprintf("%s:%d:%s", p.Topic, p.QoS, p.Payload)
		if p.Retain {
			got += ":retained"
		}
		i := slices.IndexFunc(want, func(word string) bool { return strings.HasPrefix(word, p.Topic+":") })
		if i < 0 || want[i] != got {
			s.t.Fatalf("unexpected %v %s with the properties %q", p.Type, got, p.Properties)
		}
		switch want = slices.Delete(want, i, i+1); p.QoS {
		case 1:
			c.Send(mqtt.Packet{Type: mqtt.Puback, ID: p.ID})
		case 2:
			c.Send(mqtt.Packet{Type: mqtt.Pubrec, ID: p.ID})
			releases++
		}
	}
}
