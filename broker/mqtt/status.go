package mqtt

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

// This file serves a few of Mosquitto's $SYS topics. Each node sends them itself, at QoS 0.

const statusInterval = 10 * time.Second

var statusTopics = [...]string{"$SYS/broker/version", "$SYS/broker/uptime", "$SYS/broker/clients/connected"}

var errReadOnly = mqtt.Errorf(mqtt.NotAuthorized, "the topics %q are read-only", statusTopics)

func isStatusTopic(name string) bool {
	return strings.HasPrefix(name, "$") && slices.Contains(statusTopics[:], name)
}

// status returns the values of statusTopics. This node may not have applied the client's connect yet.
func (n *connection) status() [len(statusTopics)]string {
	s := n.server
	return [...]string{"warren version " + s.config.Version, fmt.Sprintf("%d seconds", time.Since(s.started)/time.Second),
		fmt.Sprint(max(s.config.Clients(n.vhost), 1))}
}

// subscribeToStatus starts the updates if a subscription needs them. The values count as retained.
func (n *connection) subscribeToStatus(x fsm.MQTTSubscription, sendRetained bool) {
	for i, name := range statusTopics {
		if !topic.Match(x.Filter, name) {
			continue
		}
		values := n.status()
		if sendRetained {
			n.sendStatus(name, values[i], &x, true)
		}
		n.statusUpdates.Do(func() { n.Go(func() { n.updateStatus(values) }) })
	}
}

// updateStatus sends the values that change, until the connection ends.
func (n *connection) updateStatus(sent [len(statusTopics)]string) {
	for n.sleep(statusInterval) {
		values := n.status()
		n.update(func() {
			for i, name := range statusTopics {
				if values[i] != sent[i] && !n.out.paused && n.Writable() {
					sent[i] = values[i]
					n.out.subscriptions.current.Match(name, new(fsm.MaxMQTTMatchSteps), func(x *fsm.MQTTSubscription) {
						n.sendStatus(name, values[i], x, x.RetainAsPublished)
					})
				}
			}
		})
	}
}

func (w *writer) sendStatus(name, value string, x *fsm.MQTTSubscription, retain bool) {
	p := mqtt.Packet{Type: mqtt.Publish, Message: mqtt.Message{Topic: name, Payload: []byte(value), Retain: retain}}
	if x.Identifier() != 0 {
		p.Properties = p.Properties.WithUint(mqtt.SubscriptionID, x.Identifier())
	}
	if w.fits(&p) && !w.buffer.Full() {
		w.send(&p)
	}
}
