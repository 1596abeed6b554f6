package compat

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt"
)

// This file writes and checks what feature level 17 adds to MQTT.

// writeQoS0 leaves a session with more subscriptions than earlier levels allow, a former one, and messages
// in both its queues.
func writeQoS0(s *session) {
	c, sender := s.connectMQTT("many", false), s.connectMQTT("many-sender", false)
	filters := []mqtt.Filter{{Text: "many/former", QoS: 1}}
	for n := range fsm.MaxMQTTSubscriptions + 1 {
		filters = append(filters, mqtt.Filter{Text: fmt.Sprint("many/", n)})
	}
	c.Subscribe(filters...)
	sender.Publish(mqtt.Message{Topic: "many/former"})
	c.Expect(mqtt.Publish)
	c.Send(mqtt.Packet{Type: mqtt.Unsubscribe, ID: 1, Filters: filters[:1]}).Expect(mqtt.Unsuback)
	disconnect(c, 7200)
	sender.Publish(mqtt.Message{Topic: "many/1024"})
	disconnect(sender, 0)
}

func checkQoS0(s *session) {
	c := s.connectMQTT("many", true)
	s.expectPackets(c, "2 many/former= qos=1 dup=true retain=false sub=0", "0 many/1024= qos=0 dup=false retain=false sub=0")
	disconnect(c, 0)
}

// omitNewQoS0Queues removes the queue that the migration must have added for each recorded MQTT queue.
func (o objects) omitNewQoS0Queues(t *testing.T, recorded objects) {
	for name := range recorded {
		path, isQueue := strings.CutPrefix(name, "queue ")
		vhost, _, ofMQTT := strings.Cut(path, "/mqtt-subscription-")
		second := strings.TrimSuffix(name, "qos1") + "qos0"
		if !isQueue || !ofMQTT || strings.HasSuffix(name, "qos0") || recorded[second] != nil {
			continue
		}
		if o[second] == nil {
			t.Errorf("%s is missing", second)
		}
		delete(o, second)
		queues, err := strconv.Atoi(o["vhost "+vhost]["queues"])
		check(t, err)
		o["vhost "+vhost]["queues"] = strconv.Itoa(queues - 1)
	}
}
