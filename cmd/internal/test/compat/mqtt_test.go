package compat

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/mqtttest"
)

// This file writes and checks what feature level 13 adds.

const (
	// mqttTimer is a will delay and a session expiry, in seconds. Each cold start begins them again,
	// and only the last run of a test is long enough for them to end.
	mqttTimer = 60
	// willClient is connected during the snapshots and the crashes.
	willClient = "with-will"
)

func (s *session) openMQTT(id string, will *mqtt.Message) *mqtttest.Client {
	conn, err := s.node.dial(s.ctx, s.node.mqtt)
	check(s.t, err)
	return mqtttest.Open(s.t, conn, mqtt.Login{ClientID: id, User: s.vhost + ":guest", Password: "guest", Will: will})
}

func (s *session) connectMQTT(id string, resumes bool) *mqtttest.Client {
	s.t.Helper()
	c := s.openMQTT(id, nil)
	if c.Expect(mqtt.Connack).SessionPresent != resumes {
		s.t.Fatalf("session %s/%s: want it to be present: %t", s.vhost, id, resumes)
	}
	return c
}

func mqttProperty(id mqtt.Property, value uint32) mqtt.Properties {
	return mqtt.Properties{}.WithUint(id, value)
}

func disconnect(c *mqtttest.Client, expiry uint32) {
	c.Send(mqtt.Packet{Type: mqtt.Disconnect, Message: mqtt.Message{Properties: mqttProperty(mqtt.SessionExpiry, expiry)}})
	_, _ = c.Read(make([]byte, 1)) // waits for the node to close the connection
	_ = c.Close()
}

func publishQoS2(c *mqtttest.Client, id uint16, topic string) {
	c.Send(mqtt.Packet{Type: mqtt.Publish, ID: id, Message: mqtt.Message{Topic: topic, QoS: 2}}).Expect(mqtt.Pubrec)
}

// writeMQTT uses every command of the level.
func writeMQTT(s *session) {
	sender, device := s.connectMQTT("sender", false), s.connectMQTT("device", false)
	sender.Retain("state/a.b", "replaced")
	for topic, properties := range map[string]mqtt.Properties{
		"state/a.b":      mqtt.Properties{}.WithText(mqtt.ContentType, "text/plain").WithUser("k", "v"),
		"state/expiring": mqttProperty(mqtt.MessageExpiry, 3600),
		"state/expired":  mqttProperty(mqtt.MessageExpiry, 1),
		"state/cleared":  nil, "state/deleted": nil,
	} {
		sender.Publish(mqtt.Message{Topic: topic, Retain: true, Payload: []byte("on"), Properties: properties})
	}
	sender.Retain("state/cleared", "")
	s.request("DELETE", "mqtt/retained/"+s.vhost+"/state%2Fdeleted", "")

	device.Send(mqtt.Packet{Type: mqtt.Subscribe, ID: 1, Message: mqtt.Message{Properties: mqttProperty(mqtt.SubscriptionID, 7)},
		Filters: []mqtt.Filter{{Text: "to/+", QoS: 2, NoLocal: true, RetainAsPublished: true}}}).Expect(mqtt.Suback)
	device.Subscribe(mqtt.Filter{Text: "unsubscribed"})
	device.Send(mqtt.Packet{Type: mqtt.Unsubscribe, ID: 1, Filters: []mqtt.Filter{{Text: "unsubscribed"}}}).Expect(mqtt.Unsuback)
	for n, topic := range []string{"to/completed", "to/received", "to/sent"} {
		publishQoS2(sender, uint16(n+1), topic)
		id := device.Expect(mqtt.Publish).ID
		if n < 2 {
			device.Send(mqtt.Packet{Type: mqtt.Pubrec, ID: id}).Expect(mqtt.Pubrel)
		}
		if n < 1 {
			device.Send(mqtt.Packet{Type: mqtt.Pubcomp, ID: id})
		}
	}
	sender.Send(mqtt.Packet{Type: mqtt.Pubrel, ID: 1}).Expect(mqtt.Pubcomp)
	device.Subscribe(mqtt.Filter{Text: "state/a.b", QoS: 1})
	device.Expect(mqtt.Publish)
	disconnect(device, 7200)

	for id, expiry := range map[string]uint32{"worker": 7200, "expiring": mqttTimer, "expired": 0, "deleted": 7200} {
		c := s.connectMQTT(id, false)
		c.Subscribe(mqtt.Filter{Text: "$share/group/jobs", QoS: 1}, mqtt.Filter{Text: "idle"})
		disconnect(c, expiry)
	}
	s.request("DELETE", "mqtt/sessions/"+s.vhost+"/deleted", "")
	await(s.t, "a session to expire", func() bool { return !s.hasQueue("mqtt-subscription-expiredqos1") })
	sender.Publish(mqtt.Message{Topic: "jobs"})
	disconnect(sender, 7200)

	s.bind("amq.topic", "wills", "state.will", nil)
	for _, payload := range []string{"taken over", "lost"} {
		s.openMQTT(willClient, &mqtt.Message{Topic: "state/will", QoS: 1, Retain: true, Payload: []byte(payload),
			Properties: mqttProperty(mqtt.WillDelay, mqttTimer)}).Expect(mqtt.Connack)
	}
	await(s.t, "a retained message to expire", func() bool {
		return !strings.Contains(s.request("GET", "mqtt/retained/"+s.vhost, ""), "state/expired")
	})
}

// expectPackets compares the packets that c receives next, and that no other follows.
func (s *session) expectPackets(c *mqtttest.Client, want ...string) {
	s.t.Helper()
	time.Sleep(time.Second)
	c.Send(mqtt.Packet{Type: mqtt.Pingreq})
	var got []string
	for p := c.Next(); p.Type != mqtt.Pingresp; p = c.Next() {
		text := fmt.Sprint(p.Type, " ", p.ID)
		if p.Type == mqtt.Publish {
			id, _ := p.Properties.Uint(mqtt.SubscriptionID)
			kind, _ := p.Properties.Bytes(mqtt.ContentType)
			text = fmt.Sprintf("%d %s=%s qos=%d dup=%t retain=%t sub=%d %s", p.ID, p.Topic, p.Payload, p.QoS, p.Dup, p.Retain, id, kind)
		}
		got = append(got, strings.TrimSpace(text))
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("in %s:\n got %q\nwant %q", s.vhost, got, want)
	}
}

// expectRetained checks the two retained messages, of which the first never changes.
func (s *session) expectRetained(second string) {
	c := s.connectMQTT("reader", false)
	c.Subscribe(mqtt.Filter{Text: "state/#"})
	s.expectPackets(c, "0 state/a.b=on qos=0 dup=false retain=true sub=0 text/plain", "0 "+second+" qos=0 dup=false retain=true sub=0")
	disconnect(c, 0)
}

func checkMQTT(s *session, restored bool) {
	s.expectRetained("state/expiring=on")
	if len(s.peek("wills")) > 0 || !s.hasQueue("mqtt-subscription-expiringqos1") {
		s.t.Error("a will or the end of a session came early")
	}
	device, sender, worker := s.connectMQTT("device", true), s.connectMQTT("sender", true), s.connectMQTT("worker", true)
	s.expectPackets(device, "PUBREL 3", "4 to/sent= qos=2 dup=true retain=false sub=7",
		"5 state/a.b=on qos=1 dup=true retain=true sub=0 text/plain")
	if p := worker.Expect(mqtt.Publish); p.Topic != "jobs" {
		s.t.Errorf("the shared subscription delivered %+v", p)
	}
	want := []string{"6 to/new= qos=2 dup=false retain=false sub=7", "7 to/retained=x qos=1 dup=false retain=true sub=7"}
	if restored { // no packet ID of a backup suppresses a message
		want = slices.Insert(want, 0, "PUBREL 6")
		publishQoS2(sender, 3, "to/new")
	} else {
		publishQoS2(sender, 3, "to/sent") // a repetition
		publishQoS2(sender, 1, "to/new")
	}
	sender.Retain("to/retained", "x")
	sender.Publish(mqtt.Message{Topic: "unsubscribed"})
	s.expectPackets(device, want...)
	device.Publish(mqtt.Message{Topic: "to/itself"})
	s.expectPackets(device)
	for _, c := range []*mqtttest.Client{device, sender, worker, s.connectMQTT("deleted", false)} {
		disconnect(c, 0)
	}
}

func checkMQTTTimersFired(s *session) {
	await(s.t, "one will", func() bool { return len(s.peek("wills")) == 1 })
	await(s.t, "a session to expire", func() bool { return !s.hasQueue("mqtt-subscription-expiringqos1") })
	s.expectRetained("state/will=lost")
}

func TestMQTTIsRefusedUntilTheUpgrade(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		root, r := readFixture(t, "level-7", variants[0])
		time.Sleep(time.Until(r.Written.Add(time.Minute)))
		dir := filepath.Join(root, dataDir)
		n := open(t, dir, variants[0], func(c *server.Config) { c.Cluster.MaxFeatureLevel = new(uint16(fsm.LevelMQTT - 1)) })
		n.serve()
		n.inEachVhost(t, func(s *session) {
			p := s.openMQTT("a", nil).Next()
			text, _ := p.Properties.Bytes(mqtt.ReasonString)
			if p.Type != mqtt.Connack || p.Reason != mqtt.ServerUnavailable || !strings.Contains(string(text), "feature level 13") {
				t.Errorf("got %v with reason %#x: %s", p.Type, uint8(p.Reason), text)
			}
		})
		n.stop()

		n = open(t, dir, variants[0])
		n.serve()
		n.inEachVhost(t, func(s *session) {
			c := s.connectMQTT("a", false)
			c.Retain("t", "x")
			c.Subscribe(mqtt.Filter{Text: "#"})
			c.Expect(mqtt.Publish)
		})
	})
}
