package mqtt_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/mqtt"
)

// eachVersion runs a test once for each version, which is that of all its clients.
func eachVersion(t *testing.T, test func(c *cluster), configure ...func(*server.Config)) {
	versions := []mqtt.Version{mqtt.V5}
	if !testing.Short() {
		versions = append(versions, mqtt.V311, mqtt.V31)
	}
	for _, v := range versions {
		t.Run(fmt.Sprint("level", int(v)), func(t *testing.T) {
			run(t, func(c *cluster) {
				c.defaultVersion = v
				test(c)
			}, configure...)
		})
	}
}

// drain completes every exchange until nothing more arrives, and returns the messages.
func (k *client) drain() (messages []mqtt.Packet) {
	for len(k.receive()) > 0 {
		for _, p := range k.got {
			switch p.Type {
			case 0:
				k.Fatal("the connection was closed")
			case mqtt.Pubrec:
				k.answer(mqtt.Pubrel, p.ID)
			case mqtt.Pubrel:
				k.answer(mqtt.Pubcomp, p.ID)
			case mqtt.Publish:
				if messages = append(messages, p); p.QoS > 0 {
					k.answer([]mqtt.Type{1: mqtt.Puback, 2: mqtt.Pubrec}[p.QoS], p.ID)
				}
			}
			for _, reason := range append(p.Reasons, p.Reason) {
				if reason >= mqtt.UnspecifiedError {
					k.Fatalf("got %.100s", describe(p))
				}
			}
		}
	}
	return messages
}

// expectBodies compares the first words of the messages that drain returns.
func (k *client) expectBodies(want string) *client {
	k.Helper()
	var bodies []string
	for _, p := range k.drain() {
		word, _, _ := strings.Cut(string(p.Payload), " ")
		bodies = append(bodies, word)
	}
	k.equal(len(bodies), len(strings.Fields(want)))
	k.equal(strings.Join(bodies, " "), want)
	return k
}

// numbers returns the words from "0" to below n.
func numbers(n int) string {
	words := make([]string, n)
	for i := range words {
		words[i] = strconv.Itoa(i)
	}
	return strings.Join(words, " ")
}

// publishLarge is publish with padded bodies.
func (k *client) publishLarge(topic string, qos uint8, bodies string, size int) *client {
	for body := range strings.FieldsSeq(bodies) {
		k.post(mqtt.Message{Topic: topic, QoS: qos, Payload: []byte(body + strings.Repeat(" ", size-len(body)))})
	}
	return k
}

// stall stops reading until the test ends.
func (k *client) stall() {
	k.stalled.Store(true)
}
